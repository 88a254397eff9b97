import { assert, onTestFinished, test, vi } from 'vitest';
import { parseAddress } from '../../src/transport/address.js';
import { createLookup, type Lookup, orderSrv, type Resolver, type SrvRecord } from '../../src/transport/resolver.js';

const record = (host: string, priority: number, weight: number, port = 1): SrvRecord => ({
  host,
  port,
  priority,
  weight,
});

function fakeResolver(ips: Record<string, string[]>, srv: Record<string, SrvRecord[]> = {}) {
  const asked: string[] = [];
  const answer = async <T>(table: Record<string, T>, name: string): Promise<T> => {
    asked.push(name);
    const found = table[name];
    if (!found) throw new Error('ENOTFOUND');
    return found;
  };
  const resolver: Resolver = {
    lookupIp: (host) => answer(ips, host),
    lookupSrv: (name) => answer(srv, name),
  };
  return { resolver, asked };
}

const find = (lookup: Lookup, text: string) => lookup.endpoints(text, parseAddress(text));
const hostsOf = (found: readonly { host: string }[]) => found.map(({ host }) => host);
const code = (work: Promise<unknown>) => work.then(() => 'resolved').catch((error) => error.code);

test('orders SRV records by priority, then by weighted chance', () => {
  const records = [record('c', 20, 0), record('light', 10, 9), record('heavy', 10, 89)];
  assert.deepEqual(hostsOf(orderSrv(records, () => 0.05)), ['light', 'heavy', 'c']);
  assert.deepEqual(hostsOf(orderSrv(records, () => 0.5)), ['heavy', 'light', 'c']);
  const first = new Map<string, number>();
  for (let i = 0; i < 1_000; i++) {
    const host = orderSrv(records, () => i / 1_000)[0]?.host ?? '';
    first.set(host, (first.get(host) ?? 0) + 1);
  }
  assert.deepEqual(
    [...first],
    [
      ['light', 100],
      ['heavy', 900],
    ],
  );
  assert.deepEqual(orderSrv([]), []);
});

test('records of weight 0 take turns', () => {
  const records = [record('a', 1, 0), record('b', 1, 0)];
  assert.equal(orderSrv(records, () => 0.1)[0]?.host, 'a');
  assert.equal(orderSrv(records, () => 0.9)[0]?.host, 'b');
});

test('literals need no query, and concurrent callers share one', async () => {
  const { resolver, asked } = fakeResolver({ h: ['fd00::1', '10.0.0.1', 'not an address'] });
  const lookup = createLookup({ resolver });
  assert.deepEqual(await find(lookup, '127.0.0.1:5'), [{ host: '127.0.0.1', port: 5 }]);
  const [one, two] = await Promise.all([find(lookup, 'h:5'), find(lookup, 'h:5')]);
  assert.deepEqual(one, [
    { host: '10.0.0.1', port: 5 },
    { host: 'fd00::1', port: 5 },
  ]);
  assert.deepEqual(one, two);
  assert.deepEqual(asked, ['h']);
});

test('IPv6 comes first when preferred', async () => {
  const { resolver } = fakeResolver({ h: ['10.0.0.1', 'fd00::1', 'fd00::2'] });
  const hosts = (await find(createLookup({ resolver, preferIPv6: true }), 'h:5')).map(({ host }) => host);
  assert.deepEqual(hosts, ['fd00::1', 'fd00::2', '10.0.0.1']);
});

test('tries the working endpoint first, and re-resolves after failure', async () => {
  const { resolver, asked } = fakeResolver({ h: ['10.0.0.1', '10.0.0.2'] });
  const lookup = createLookup({ resolver });
  const second = (await find(lookup, 'h:5'))[1];
  assert.ok(second);
  lookup.worked('h:5', second);
  assert.deepEqual(hostsOf(await find(lookup, 'h:5')), ['10.0.0.2', '10.0.0.1']);
  assert.deepEqual(asked, ['h']);
  lookup.failed('h:5');
  assert.equal((await find(lookup, 'h:5'))[0]?.host, '10.0.0.1');
  assert.deepEqual(asked, ['h', 'h']);
});

test('the working endpoint stays first after re-resolving, except for SRV', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const { resolver, asked } = fakeResolver({ h: ['10.0.0.1', '10.0.0.2'] }, { s: [record('h', 1, 0, 5)] });
  const lookup = createLookup({ resolver });
  for (const [name, first] of [
    ['h:5', '10.0.0.2'],
    ['srv+s', '10.0.0.1'],
  ] as const) {
    lookup.worked(name, (await find(lookup, name))[1] as { host: string; port: number });
    const before = asked.length;
    vi.advanceTimersByTime(6000);
    assert.equal((await find(lookup, name))[0]?.host, first);
    assert.isAbove(asked.length, before);
  }
});

test('a failed lookup is ERR_RESOLVE and is not remembered', async () => {
  const ips: Record<string, string[]> = {};
  const { resolver } = fakeResolver(ips);
  const lookup = createLookup({ resolver });
  assert.equal(await code(find(lookup, 'h:5')), 'ERR_RESOLVE');
  ips.h = ['10.0.0.1'];
  assert.equal((await find(lookup, 'h:5')).length, 1);
  ips.none = [];
  assert.equal(await code(find(lookup, 'none:5')), 'ERR_RESOLVE');
  assert.equal(await code(find(createLookup({}), 'h:5')), 'ERR_RESOLVE');
});

test('SRV names give the endpoints of all their targets that have any', async () => {
  const { resolver, asked } = fakeResolver(
    { b: ['10.0.0.2', 'fd00::2'] },
    {
      s: [
        record('b', 2, 0, 20),
        record('gone', 1, 0, 10),
        { ...record('known', 3, 0, 30), ips: ['10.0.0.3'] },
        record('.', 0, 0, 40),
        record('b', 0, 0, 0),
      ],
      empty: [record('.', 0, 0, 1)],
      gone: [record('gone', 0, 0, 1)],
    },
  );
  const lookup = createLookup({ resolver });
  assert.deepEqual(await find(lookup, 'srv+s'), [
    { host: '10.0.0.2', port: 20 },
    { host: 'fd00::2', port: 20 },
    { host: '10.0.0.3', port: 30 },
  ]);
  assert.equal(asked.filter((name) => name === 'known').length, 0);
  assert.equal(await code(find(lookup, 'srv+empty')), 'ERR_RESOLVE');
  assert.equal(await code(find(lookup, 'srv+gone')), 'ERR_RESOLVE');
});

test('truncates a very long list of addresses', async () => {
  const { resolver } = fakeResolver({ h: Array.from({ length: 500 }, (_, i) => `10.0.${i >> 8}.${i & 255}`) });
  assert.equal((await find(createLookup({ resolver }), 'h:5')).length, 32);
});

test('a TLS name with several hosts is expanded, or warned of once', async () => {
  const ips = { all: ['10.0.0.1', '10.0.0.2'], one: ['10.0.0.1', 'fd00::1'] };
  const lookup = createLookup(fakeResolver(ips));
  const warnings: string[] = [];
  const behind = (url: string, dialsIps: boolean) =>
    lookup.behind(url, parseAddress(url), { dialsIps, warn: (message) => warnings.push(message) });
  assert.deepEqual(await behind('wss://all/', true), [
    'wss://all/#ip=10.0.0.1',
    'wss://all/#ip=10.0.0.2',
    'wss://all/',
  ]);
  assert.deepEqual(await behind('wss://one/', true), ['wss://one/']);
  for (const url of ['https://one/', 'https://all/', 'https://all/']) assert.deepEqual(await behind(url, false), [url]);
  assert.lengthOf(warnings, 1);
  assert.match(warnings[0] as string, /^https:\/\/all\/ has several IP addresses/);
});
