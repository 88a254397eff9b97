/** Access checks that only a browser which ignores the protocol's rules can reach. */
import { expect, test, vi } from 'vitest';
import { ModuleHost } from '../../src/cluster/module-host.js';
import { READ } from '../../src/wire/stream-reads.js';
import { ScriptedClient } from './scripted.js';
import { numbers, portOf, streamWorld } from './streams-world.js';
import { clientWorld } from './world.js';

test.each([true, false])('state and snapshots follow the read right: %s', async (read) => {
  const sharedState = vi.fn(() => ({ entries: () => new Map([['key', 1]]).entries(), watch: () => () => {} }));
  const snapshot = vi.fn(() => 'private');
  const w = await clientWorld(1, { sharedState, snapshot, authorizeChannel: () => ({ read, write: true }) });
  const client = new ScriptedClient(w.servers[0].gateway, 'eve');
  await w.h.clock.advance(0);
  client.subscribe('room');
  await w.h.clock.advance(10);
  client.say({ kind: 'state', subscription: 1, isWanted: true });
  client.say({ kind: 'snapshot', subscription: 1 });
  await w.h.clock.advance(50);
  for (const load of [sharedState, snapshot]) expect(load).toHaveBeenCalledTimes(read ? 1 : 0);
});

test('a leaf cannot name a stream’s owner, even without expose', async () => {
  const w = await streamWorld(1, undefined, { expose: '*' });
  const [server] = w.servers;
  await w.wait(w.at(0).open(numbers, { count: 3 }, { id: 'a', user: 'ada' }));
  const run = (await portOf(server).call({ action: 'resume', type: 'numbers', id: 'a' }, undefined, 'ada')) as string;
  const payload = READ.encode({ action: 'read', run, type: 'numbers', owner: 'ada', after: 0, bytesMax: 100 });
  const eve = new ModuleHost((await w.leaf('eve')).leaf, { kind: 'streams', name: 'default' });
  const read = eve.requestEncoded(server.cluster.id, { messageType: 127, payload }, 1000);
  expect(await w.wait(read.catch(({ code }) => code))).toBe('ERR_REFUSED');
});
