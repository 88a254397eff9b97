/** The names of options and events, and the short forms of calls. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect, defineRequest } from '../../src/client/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createElection } from '../../src/modules/election/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { resolveStoreOptions } from '../../src/modules/store/options.js';
import { createStore } from '../../src/modules/store/store.js';
import { clientWorld } from './world.js';

const time = defineRequest<void, number>('time');

test('a store takes its rates from the option limits', () => {
  const limits = { writesPerS: 5, remoteWritesPerS: 6 };
  expect(resolveStoreOptions({ limits }).limits).toMatchObject({ writesPerS: 5, remoteWritesPerS: 6 });
});

test('a store saves to its option storage', async () => {
  const w = await clientWorld(1);
  const storage = { open: async () => [], save: vi.fn(async () => {}), close: async () => {} };
  const store = await createStore(w.servers[0].cluster, { storage });
  await store.set('key', 1);
  await w.wait(store.flush());
  expect(storage.save).toHaveBeenCalled();
});

test('gatewayConnectionsMax limits the clients of a gateway', async () => {
  const w = await clientWorld(1, { gatewayConnectionsMax: 1 });
  await w.wait(w.client('ada').whenReady());
  await expect(w.wait(w.client('ben').whenReady())).rejects.toThrow(/full/);
});

test('groups and elections report changes with the event change', async () => {
  const w = await clientWorld(2);
  const [{ cluster }, { cluster: other }] = w.servers;
  const seen: string[] = [];
  const group = createGroup(cluster);
  group.on('change', ({ member }) => seen.push(`change ${member.metadata.load}`));
  other.setMetadata({ load: 1 });
  await w.h.clock.advance(2000);
  expect(seen).toEqual(['change 1']);
  other.handle(time, () => 7);
  expect(await w.wait(group.request(time))).toMatchObject([{ response: 7 }]);

  const election = await w.wait(createElection(cluster, { name: 'one', voters: [cluster.address] }), 60_000);
  const current: unknown[] = [];
  election.on('change', ({ leader, previous }) => current.push([leader?.token, previous?.token]));
  await w.h.clock.advance(20_000);
  const token = election.leader?.token;
  await w.wait(election.resign(), 20_000);
  expect(current).toContainEqual([undefined, token]);
});

test('await using ends a subscription and a client', async () => {
  const w = await clientWorld(1, { expose: [time] });
  w.servers[0].cluster.handle(time, () => 7);
  const client = w.client('ada');
  expect(await w.wait(client.request(time))).toBe(7);
  const room = await w.wait(client.subscribe('room'));
  await w.wait(Promise.resolve(room[Symbol.asyncDispose]()));
  expect(room.receiving).toBe(false);
  await w.wait(Promise.resolve(client[Symbol.asyncDispose]()));
  expect(client.status).toBe('closed');
});

test('a string is short for the option gateways', async () => {
  const urls: string[] = [];
  vi.stubGlobal('location', { href: 'https://example.org/page' });
  vi.stubGlobal(
    'WebSocket',
    class {
      constructor(url: string) {
        urls.push(url);
        throw new Error('offline');
      }
    },
  );
  onTestFinished(() => void vi.unstubAllGlobals());
  const client = (await import('../../src/client/index.browser.js')).connect('/gossip');
  await client.whenReady().catch(() => client.close());
  expect(urls[0]).toBe('wss://example.org/gossip');
  expect(() => connect('')).toThrow(/gateways/);
});

test.each(['server', 'leaf'])('subscribe at a %s takes timeoutMs and signal', async (kind) => {
  const w = await clientWorld(1, { authorizeChannel: () => new Promise(() => {}) });
  // A server waits for a member with channels that does not respond.
  const silent = await w.addServer();
  const channels = kind === 'leaf' ? (await w.leaf('ada')).channels : createChannels(w.servers[0].cluster);
  await w.kill(silent);
  const timed = channels.subscribe('room', { timeoutMs: 20 });
  await expect(w.wait(timed, 100)).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  const stop = new AbortController();
  const aborted = channels.subscribe('room', { signal: stop.signal });
  stop.abort();
  await expect(aborted).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  await expect(channels.subscribe('room', { signal: stop.signal })).rejects.toMatchObject({ code: 'ERR_ABORTED' });
});
