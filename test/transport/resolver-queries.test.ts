/** Lookups while DNS fails, hangs or is slow, in virtual time. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { parseAddress } from '../../src/transport/address.js';
import { createLookup, type SrvRecord } from '../../src/transport/resolver.js';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

const record = (host: string): SrvRecord => ({ host, port: 5, priority: 0, weight: 0 });

function setUp() {
  const dns = {
    ips: { h: ['10.0.0.1'] } as Record<string, string[]>,
    records: [record('h')],
    delayMs: 0,
    /** The error code for a name. */
    fails: (_name: string): string | undefined => undefined,
    asked: [] as string[],
  };
  const answer = async <T>(name: string, found: T[] = []) => {
    const code = dns.fails(name);
    dns.asked.push(name);
    if (dns.delayMs > 0) await new Promise((resolve) => setTimeout(resolve, dns.delayMs));
    if (code) throw Object.assign(new Error(code), { code });
    return found;
  };
  const warnings: string[] = [];
  const lookup = createLookup({
    resolver: { lookupIp: (host) => answer(host, dns.ips[host]), lookupSrv: (name) => answer(name, dns.records) },
    warn: (line) => warnings.push(line),
  });
  /** The result of a call after a time. */
  const after = async (ms: number, work: Promise<unknown>) => {
    let result: unknown = 'pending';
    work.then((value) => (result = value)).catch((error) => (result = error.code));
    await vi.advanceTimersByTimeAsync(ms);
    return result;
  };
  const dial = (text: string) => lookup.endpoints(text, parseAddress(text)).then(([first]) => first?.host);
  const list = (text: string) => lookup.behind(text, parseAddress(text), { dialsIps: true, warn() {} });
  return { dns, lookup, warnings, after, dial, list };
}

test.each([
  ['h:5', 0],
  ['h:5', 10_000],
  ['srv+s', 0],
  ['srv+s', 10_000],
])('%s is dialled at its last answer when lookups fail after %i ms', async (name, delayMs) => {
  const { dns, warnings, after, dial, list } = setUp();
  await dial(name);
  Object.assign(dns, { delayMs, fails: () => 'EAI_AGAIN' });
  for (let n = 0; n < 4; n++) {
    await vi.advanceTimersByTimeAsync(6000);
    expect(await after(200, dial(name))).toBe('10.0.0.1');
  }
  expect(warnings).toEqual([expect.stringMatching(/^DNS gives no answer/)]);
  expect(await after(10_000, list(name))).toBe('ERR_RESOLVE');
  Object.assign(dns, { delayMs: 0, fails() {}, ips: { h: ['10.0.0.2'] } });
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await dial(name)).toBe('10.0.0.2');
});

test('a name that disappears is dialled without a warning', async () => {
  const { dns, lookup, warnings, dial } = setUp();
  await dial('h:5');
  dns.fails = () => 'ENOTFOUND';
  lookup.failed('h:5');
  expect(await dial('h:5')).toBe('10.0.0.1');
  expect(warnings).toEqual([]);
});

test('a slow answer replaces the last one when it arrives', async () => {
  const { dns, after, dial } = setUp();
  await dial('h:5');
  Object.assign(dns, { delayMs: 300, ips: { h: ['10.0.0.2'] } });
  await vi.advanceTimersByTimeAsync(6000);
  expect(await after(300, dial('h:5'))).toBe('10.0.0.1');
  expect(await after(100, dial('h:5'))).toBe('10.0.0.2');
});

test('after a failed dial, a slow answer is awaited', async () => {
  const { dns, lookup, after, dial } = setUp();
  await dial('h:5');
  Object.assign(dns, { delayMs: 300, ips: { h: ['10.0.0.2'] } });
  lookup.failed('h:5');
  expect(await after(300, dial('h:5'))).toBe('10.0.0.2');
});

test('each new connection to a URL finds a moved host', async () => {
  const { dns, lookup, after } = setUp();
  await lookup.ips('h');
  dns.ips = { h: ['10.0.0.2'] };
  expect(await lookup.ips('h')).toEqual(['10.0.0.2']);
  Object.assign(dns, { delayMs: 300, ips: { h: ['10.0.0.3'] } });
  lookup.failed('h');
  expect(await after(300, lookup.ips('h'))).toEqual(['10.0.0.3']);
});

test('a name has one query, until it is given up', async () => {
  const { dns, after, dial, list } = setUp();
  dns.delayMs = 1e9;
  const all = Promise.all([dial('h:5'), dial('h:6'), list('h:7'), list('ws://h:8'), list('srv+s'), list('srv+s')]);
  expect(await after(59_000, all)).toBe('pending');
  expect(dns.asked).toEqual(['h', 's']);
  expect(await after(1000, all)).toBe('ERR_RESOLVE');
  dns.delayMs = 0;
  expect(await list('h:7')).toEqual(['10.0.0.1:7']);
});

test('a list never comes from a query that began earlier', async () => {
  const { dns, after, dial, list } = setUp();
  dns.delayMs = 1000;
  await after(500, dial('h:5'));
  dns.ips = { h: ['10.0.0.1', '10.0.0.2'] };
  const both = ['10.0.0.1:5', '10.0.0.2:5'];
  expect(await after(1500, Promise.all([list('h:5'), list('h:5')]))).toEqual([both, both]);
  expect(dns.asked).toEqual(['h', 'h']);
});

test.each(['srv+s', 'srv+ws://s', 'srv+wss://s'])('%s lists all of a hundred replicas', async (name) => {
  const { dns, list } = setUp();
  dns.records = Array.from({ length: 100 }, (_, n) => record(`10.0.0.${n}`));
  expect(new Set(await list(name)).size).toBe(100);
});

test('an SRV list omits no target whose lookup fails', async () => {
  const { dns, after, list } = setUp();
  dns.records = ['h', 'gone', 'unanswered'].map(record);
  dns.fails = (name) => ({ gone: 'ENOTFOUND', unanswered: 'EAI_AGAIN' })[name];
  expect((await list('srv+s')).sort()).toEqual(['10.0.0.1:5', 'unanswered:5']);
  expect(await after(0, list('srv+wss://s'))).toBe('ERR_RESOLVE');
});

test.each(['ws://h:5/', 'wss://h:5/'])('%s stands for itself only if it never resolved', async (url) => {
  const { dns, after, list } = setUp();
  dns.fails = () => 'EAI_AGAIN';
  expect(await list(url)).toEqual([url]);
  dns.fails = () => undefined;
  await list(url);
  dns.fails = () => 'EAI_AGAIN';
  expect(await after(0, list(url))).toBe('ERR_RESOLVE');
});

test('an SRV URL with TLS stands for itself only if no target ever resolved', async () => {
  const { dns, after, list } = setUp();
  const loseTargets = (name: string) => (name === 's' ? undefined : 'ENOTFOUND');
  dns.records = ['h', 'other'].map(record);
  dns.ips.other = ['10.0.0.2'];
  dns.fails = loseTargets;
  expect(await list('srv+wss://s')).toEqual(['wss://s:5/']);
  dns.fails = () => undefined;
  expect(await list('srv+wss://s')).toHaveLength(2);
  dns.fails = loseTargets;
  expect(await after(0, list('srv+wss://s'))).toBe('ERR_RESOLVE');
});

test('names are prepared once, in turns, and while wanted', async () => {
  const { dns, lookup, after, dial } = setUp();
  dns.delayMs = 1000;
  for (const text of ['other:5', 'h:5', 'h:6', '10.0.0.9:5', 'srv+s']) lookup.prepare(parseAddress(text), () => true);
  lookup.prepare(parseAddress('unwanted:5'), () => false);
  await vi.advanceTimersByTimeAsync(500);
  expect(dns.asked).toEqual(['other']);
  await vi.advanceTimersByTimeAsync(5000);
  expect(dns.asked).toEqual(['other', 'h', 's']);
  dns.fails = () => 'EAI_AGAIN';
  expect(await after(200, Promise.all([dial('h:5'), dial('srv+s')]))).toEqual(['10.0.0.1', '10.0.0.1']);
});
