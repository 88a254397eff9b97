/** When a refused HTTP request proves that its frames have not arrived. Time is virtual, and `fetch` is a mock. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { isRefused } from '../../../src/base/errors.js';
import { isNotRun } from '../../../src/base/not-run.js';
import { httpTransport } from '../../../src/transport/http/http.js';
import { createFakeHost } from '../../support/contract/fake-host.js';

const PEER = 'http://peer.test/';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers().unstubAllGlobals());

const accept = async () => new Response(null, { status: 204 });
const refuse = () => Promise.reject(Object.assign(new Error('refused'), { code: 'ECONNREFUSED' }));

/** A transport whose requests end in these ways. `send` resolves with its error. */
async function start(...results: (() => Promise<Response>)[]) {
  const transport = httpTransport({ advertise: 'http://self.test/', fetch: () => (results.shift() ?? refuse)() });
  await transport.start(createFakeHost());
  const send = () =>
    transport.send(PEER, new Uint8Array(10), { reliable: true, connection: 'shared' }).catch((error) => error);
  return { send, renew: () => transport.renew?.(PEER) };
}

test('a refusal on Node proves that nothing was sent', async () => {
  const { send } = await start(accept, refuse);
  await send();
  expect(isNotRun(await send())).toBe(true);
});

test.each(['connect', 'read'])('EHOSTUNREACH in %s proves it only for a dial', async (syscall) => {
  const cause = Object.assign(new Error('no route'), { code: 'EHOSTUNREACH', syscall });
  const { send } = await start(accept, () => Promise.reject(new TypeError('fetch failed', { cause })));
  await send();
  expect(isNotRun(await send())).toBe(syscall === 'connect');
});

test.each([
  [['connect', 'connect'], true],
  [['getaddrinfo'], true],
  [['connect', 'read'], false],
  [[], false],
])('failures of a name in %j prove it: %s', async (syscalls, expected) => {
  const errors = syscalls.map((syscall) => Object.assign(new Error('failed'), { syscall }));
  const { send } = await start(accept, () => Promise.reject(new AggregateError(errors)));
  await send();
  expect(isNotRun(await send())).toBe(expected);
});

test('the refusal of a repeated request proves nothing', async () => {
  const { send, renew } = await start(accept, () => new Promise(() => {}), refuse);
  await send();
  const sent = send();
  await vi.advanceTimersByTimeAsync(10);
  renew();
  await vi.advanceTimersByTimeAsync(3000);
  const error = await sent;
  expect([isRefused(error), isNotRun(error)]).toEqual([true, false]);
});

test('a refusal on Deno may follow an arrival', async () => {
  vi.stubGlobal('Deno', {});
  const { send } = await start(accept, refuse, refuse);
  await send();
  const [first, second] = [await send(), await send()];
  expect([isRefused(first), isNotRun(first), isNotRun(second)]).toEqual([true, false, true]);
});
