/** `authorize`, `authorizeChannel` and `onPublish` when they are slow or fail. */
import { expect, test, vi } from 'vitest';
import { GossipError } from '../../src/base/errors.js';
import { defineMessage, RequestError } from '../../src/client/index.js';
import type { GatewayOptions } from '../../src/gateway/gateway.js';
import { chat, clientWorld, record } from '../client/world.js';
import { code, failing } from '../support/cluster-harness.js';
import { Stranger } from './stranger.js';

/** A world in which the test ends each call of one callback. */
async function world(name: 'authorize' | 'authorizeChannel' | 'onPublish', options: GatewayOptions = {}, servers = 1) {
  const calls: { signal: AbortSignal; resolve(result?: unknown): void }[] = [];
  const callback = ({ signal }: { signal: AbortSignal }) => new Promise((resolve) => calls.push({ signal, resolve }));
  const w = await clientWorld(servers, { ...options, [name]: callback });
  const pass = (ms = 50) => w.h.clock.advance(ms);
  return {
    ...{ ...w, ...w.servers[0], calls, pass },
    async finish(at: number, result: unknown = true) {
      calls[at]?.resolve(result);
      await pass();
    },
    async visit(user: string) {
      const browser = new Stranger(w.servers[0].gateway);
      browser.hello(user);
      await pass();
      return browser;
    },
  };
}

const failure = (error: unknown) => error;
const temporary = (name: string, isTemporary = true) => expect.objectContaining({ code: name, temporary: isTemporary });

test.each(['authorize', 'authorizeChannel'] as const)('%s is dropped or aborted with its connection', async (name) => {
  const w = await world(name, { callbacksMax: 1 });
  const browsers = [await w.visit('ada'), await w.visit('ben')];
  if (name === 'authorizeChannel') for (const browser of browsers) browser.subscribe('room');
  await w.pass();
  expect(w.calls.map(({ signal }) => signal.aborted)).toEqual([false]);
  for (const browser of browsers) browser.end();
  await w.pass();
  await w.finish(0);
  expect(w.calls.map(({ signal }) => signal.aborted)).toEqual([true]);
});

test('the checks get signal as a hidden property', async () => {
  const authorize = vi.fn((_request: object) => ({ user: 'ada' }));
  const authorizeChannel = vi.fn((_from: { signal: AbortSignal }, _channel: string) => true);
  const w = await clientWorld(1, { authorize, authorizeChannel });
  const ada = w.client('ada');
  for (const name of ['a', 'b']) await w.wait(ada.subscribe(name));
  const calls = [...authorize.mock.calls, ...authorizeChannel.mock.calls];
  expect(calls.map(({ length }) => length)).toEqual([1, 2, 2]);
  expect(calls.flatMap(([first]) => Object.keys(first))).not.toContain('signal');
  const [first, second] = authorizeChannel.mock.calls.map(([from]) => from);
  expect(first).toBe(second);
  await w.wait(ada.close());
  expect(first?.signal.reason).toEqual(code('ERR_ABORTED'));
});

test('a connection reuses its own open call only', async () => {
  const w = await world('authorizeChannel');
  const ada = w.client('ada');
  expect(await w.wait(ada.subscribe('room').catch(failure), 10_500)).toEqual(temporary('ERR_REFUSED'));
  const again = ada.subscribe('room');
  const otherTab = w.client('ada').subscribe('room').catch(failure);
  await w.pass(1000);
  expect(w.calls.length).toBe(2);
  await w.finish(0);
  await w.finish(1, false);
  expect([(await again).name, await otherTab]).toEqual(['room', temporary('ERR_REFUSED', false)]);
});

test('a call begun before a revoke is not reused', async () => {
  const w = await world('authorizeChannel');
  const ada = w.client('ada');
  await w.wait(ada.subscribe('room', { timeoutMs: 100 }).catch(failure));
  await w.wait(w.channels.revoke('ada', 'room'));
  const again = ada.subscribe('room').catch(failure);
  await w.pass();
  expect(w.calls.length).toBe(2);
  await w.finish(0);
  await w.finish(1, false);
  expect(await again).toEqual(code('ERR_REFUSED', /denied/));
});

test('a revoke leaves the other open calls alone', async () => {
  const w = await world('authorizeChannel');
  const rooms = [w.client('ada').subscribe('other'), w.client('ben').subscribe('room')];
  await w.pass(500);
  await w.wait(w.channels.revoke('ada', 'room'));
  expect(w.calls.length).toBe(2);
  for (const call of w.calls) call.resolve(true);
  await w.wait(Promise.all(rooms));
});

test('a check that waits is dropped with its subscription', async () => {
  const w = await world('authorizeChannel', { callbacksMax: 1 });
  const ada = w.client('ada');
  const first = ada.subscribe('room');
  await w.wait(ada.subscribe('other', { timeoutMs: 500 }).catch(failure));
  await w.pass();
  await w.finish(0);
  expect([(await first).name, w.calls.length]).toEqual(['room', 1]);
});

test('a revoke during validation keeps the message from onPublish', async () => {
  let validated = () => {};
  const validate = (value: unknown) =>
    new Promise<{ value: unknown }>((resolve) => {
      validated = () => resolve({ value });
    });
  const checked = defineMessage('checked', { '~standard': { version: 1, vendor: 'test', validate } });
  const w = await world('onPublish', { expose: [checked] });
  const room = await w.wait(w.client('ada').subscribe('room'));
  const published = room.publish(checked, 1).catch(failure);
  await w.pass();
  await w.wait(w.channels.revoke('ada', 'room'));
  validated();
  await w.pass();
  expect([await published, w.calls.length]).toEqual([code('ERR_REFUSED', /revoked/), 0]);
});

test('a resume uses a result that takes 11 s', async () => {
  const w = await world('authorizeChannel');
  const ada = w.client('ada');
  const room = ada.subscribe('room');
  await w.pass();
  await w.finish(0);
  const seen = record(await room);
  ada.route.socket.terminate();
  await w.wait(w.channels.publish('room', chat, 1));
  await w.pass(11_500);
  await w.finish(1);
  expect([seen, w.calls.length, w.cluster.stats().authorizeFailed]).toEqual([[1], 2, 0]);
});

test('the presence right is checked on resume', async () => {
  let presence = true;
  const w = await clientWorld(1, { authorizeChannel: () => ({ read: true, presence }) });
  const watcher = await w.wait(w.servers[0].channels.subscribe('room'));
  const ada = w.client('ada');
  const seen = record(await w.wait(ada.subscribe('room', { presence: 1 })));
  await w.h.until(() => watcher.users().has('ada'), 1000);
  presence = false;
  ada.route.socket.terminate();
  await w.h.clock.advance(13_000);
  await w.wait(watcher.publish(chat, 1));
  expect([seen, watcher.users().size]).toEqual([[1], 0]);
});

test('losing and regaining the read right emits gaps', async () => {
  let read = true;
  const w = await clientWorld(1, { authorizeChannel: () => ({ read, write: true }) });
  const ada = w.client('ada');
  const seen = record(await w.wait(ada.subscribe('room')));
  for (read of [false, true]) {
    ada.route.socket.terminate();
    await w.h.clock.advance(2000);
  }
  expect(seen).toEqual(['GAP', 'GAP']);
});

test('exceptions in onPublish and schemas are temporary', async () => {
  const broken = defineMessage('broken', { '~standard': { version: 1, vendor: 'test', validate: failing('bug') } });
  const onPublish: GatewayOptions['onPublish'] = ({ data }) =>
    Promise.reject(data ? new RequestError('RUDE', 'no') : new Error('bug'));
  const w = await clientWorld(1, { expose: [chat, broken], onPublish });
  const room = await w.wait(w.client('ada').subscribe('room'));
  const results = [room.publish(chat, 0), room.publish(chat, 1), room.publish(broken as typeof chat, 1)];
  expect(await w.wait(Promise.all(results.map((result) => result.catch(failure))))).toEqual([
    temporary('ERR_REFUSED'),
    temporary('RUDE', false),
    temporary('ERR_INVALID_DATA'),
  ]);
});

/** Ada's first message is in `onPublish`. A server and a client watch from another gateway. */
async function saving(options?: GatewayOptions) {
  const w = await world('onPublish', options, 2);
  const ada = w.client('ada');
  const rooms = [ada, w.servers[1].channels, w.client('ben', 1)].map((one) => one.subscribe('room'));
  const [room, ...others] = await w.wait(Promise.all(rooms));
  const publish = (data: number) => room?.publish(chat, data).catch(failure) as Promise<unknown>;
  const seen = others.map(record);
  const first = publish(1);
  await w.pass();
  const vanish = () => {
    ada.route.to = undefined;
    ada.route.socket.terminate();
    return w.pass();
  };
  return { ...w, seen, first, publish, vanish };
}

test('a started onPublish outlives its connection and its gateway', async () => {
  const w = await saving();
  void w.publish(2);
  await w.vanish();
  const stopped = w.stop(w.servers[0]);
  await w.pass(2000);
  await w.finish(0);
  await w.wait(stopped);
  expect([w.seen, w.calls.length]).toEqual([[[1], [1]], 1]);
});

test('an onPublish that outlasts its gateway becomes a gap', async () => {
  const w = await saving();
  await w.vanish();
  await w.wait(w.stop(w.servers[0]), 15_000);
  expect(w.seen).toEqual([['GAP'], ['GAP']]);
});

test('the gap of a saved message is replayed on resume', async () => {
  const w = await saving();
  const away = w.client('cy', 1);
  const seen = record(await w.wait(away.subscribe('room')));
  away.route.to = undefined;
  away.route.socket.terminate();
  await w.wait(w.channels.revoke('ada', 'room'));
  await w.finish(0);
  away.route.to = 1;
  await w.pass(3000);
  expect(seen).toEqual(['GAP']);
});

test('an onPublish that waits is dropped with its connection', async () => {
  const w = await saving({ callbacksMax: 1 });
  const browser = await w.visit('cy');
  browser.subscribe('room');
  browser.call({ kind: 'publish', call: 2, subscription: 1, seq: 1, type: 'chat', payload: Uint8Array.of(2) });
  await w.pass();
  browser.end();
  await w.pass();
  await w.finish(0);
  expect([w.seen, w.calls.length]).toEqual([[[1], [1]], 1]);
});

test.each([
  ['delivered', false, [1]],
  ['a gap behind a later one', true, [2, 'GAP']],
])('a message saved after its timeout is %s', async (_name, isOvertaken, seen) => {
  const w = await saving();
  expect(await w.wait(w.first, 10_000)).toEqual(temporary('ERR_REFUSED'));
  if (isOvertaken) void w.publish(2);
  await w.pass();
  for (const at of [1, 0]) await w.finish(at);
  expect(w.seen).toEqual([seen, seen]);
});

test.each(['revoke', 'disconnect'])('a message saved after a %s becomes a gap', async (ban) => {
  const w = await saving();
  await w.vanish();
  const { channels, gateway } = w.servers[1];
  await w.wait(ban === 'revoke' ? channels.revoke('ada', 'room') : gateway.disconnect({ user: 'ada' }));
  await w.finish(0);
  expect(w.seen).toEqual([['GAP'], ['GAP']]);
});

test('a saved message that the hub refuses becomes a gap', async () => {
  const w = await saving();
  const overloaded = () => {
    throw new GossipError('ERR_OVERLOADED', 'full');
  };
  const publish = vi.spyOn(w.channels.port as NonNullable<typeof w.channels.port>, 'publish');
  publish.mockImplementationOnce(overloaded).mockImplementationOnce(overloaded);
  await w.finish(0);
  await w.pass(1000);
  expect(w.seen).toEqual([['GAP'], ['GAP']]);
});
