/** `revoke` and `disconnect` reach every live server, or reject. */
import { describe, expect, test, vi } from 'vitest';
import type { AccessControl } from '../../src/gateway/access-control.js';
import { GatewayPeers } from '../../src/gateway/gateway-peers.js';
import type { Cluster, ClusterOptions } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { code, Harness } from '../support/cluster-harness.js';

/** Each starts its module at a member, records the users who are banned there, and returns the call. */
const KINDS = {
  revoke(cluster: Cluster, banned: string[]) {
    const channels = createChannels(cluster);
    channels.port?.onRevoke((user) => banned.push(user));
    return (user: string) => channels.revoke(user, 'room');
  },
  disconnect(cluster: Cluster, banned: string[]) {
    const access = { disconnect: ({ user }: { user: string }) => banned.push(user) };
    const peers = new GatewayPeers(cluster, access as unknown as AccessControl, () => false);
    return (user: string) => peers.disconnect({ user });
  },
};

describe.each(Object.entries(KINDS))('%s', (_, open) => {
  function world() {
    const h = new Harness();
    /** Frames between these pairs of addresses are lost. */
    const cuts = new Set<string>();
    const member = (address: string, options: Partial<ClusterOptions> = {}) => {
      const transport = h.network.transport({ address });
      const send = transport.send.bind(transport);
      transport.send = async (to, ...rest) => {
        if (!cuts.has([address, to].sort().join(''))) await send(to, ...rest);
      };
      return h.member({ transport, ...options });
    };
    const enforce = (cluster: Cluster) => {
      const banned: string[] = [];
      return { cluster, banned, ban: open(cluster, banned) };
    };
    const server = async (address: string, join?: string | string[]) =>
      enforce(await member(address, join ? { join } : {}));
    return { h, cuts, member, enforce, server };
  }

  test('works on a server that runs alone', async () => {
    const { h, server } = world();
    for (const one of [await server('a'), await server('b', 'b')]) {
      await h.within(one.ban('ada'), 50);
      expect(one.banned).toEqual(['ada']);
    }
  });

  test('waits for the first join', async () => {
    const { h, member, enforce, server } = world();
    const a = await server('a');
    const job = enforce(await member('b'));
    void job.cluster.join('a');
    const banning = job.ban('ada').then(() => [...a.banned]);
    expect(await h.within(banning, 500)).toEqual(['ada']);
  });

  test('reaches a server that it has not greeted yet', async () => {
    const { h, member, enforce, server } = world();
    const [a, b] = [await server('a'), await member('b', { join: 'a' })];
    await h.clock.advance(500);
    const banning = enforce(b)
      .ban('ada')
      .then(() => [...a.banned]);
    expect(await h.within(banning, 500)).toEqual(['ada']);
  });

  test('rejects while the seed is down, and arrives later', async () => {
    const { h, server } = world();
    const b = await server('b', 'a');
    await expect(h.within(b.ban('ada'), 11_000)).rejects.toEqual(code('ERR_UNREACHABLE', /no seed has responded/));
    expect(b.banned).toEqual(['ada']);
    const a = await server('a');
    await h.until(() => a.banned.includes('ada'), 10_000);
  });

  test('includes a server that only another one knows', async () => {
    const { h, cuts, server } = world();
    const [a, b] = [await server('a'), await server('b', 'a')];
    await h.clock.advance(500);
    cuts.add('bc');
    const c = await server('c', 'a');
    await h.clock.advance(0);
    expect([a.cluster.member(c.cluster.id)?.state, b.cluster.member(c.cluster.id)]).toEqual(['alive', undefined]);
    await expect(h.within(b.ban('ada'), 5000)).rejects.toEqual(code('ERR_UNREACHABLE', new RegExp(c.cluster.id)));
    cuts.clear();
    await h.until(() => c.banned.includes('ada'), 10_000);
  });

  test('sends a server the bans that it missed while dead', async () => {
    const { h, cuts, server } = world();
    const [a, b] = [await server('a'), await server('b', 'a')];
    await h.within(b.ban('before'), 500);
    cuts.add('ab');
    await expect(h.within(b.ban('unconfirmed'), 2100)).rejects.toEqual(code('ERR_UNREACHABLE', / at a /));
    await h.until(() => b.cluster.member(a.cluster.id)?.state === 'dead', 30_000);
    const users = Array.from({ length: 40 }, (_, n) => `user${n}`);
    await h.within(Promise.all(users.map(b.ban)), 50);
    await h.clock.advance(31_000);
    cuts.clear();
    await h.until(() => a.banned.length > 41, 30_000);
    await h.clock.advance(5000);
    expect(a.banned).toEqual(['before', 'unconfirmed', ...users]);
  });

  test('repeats a ban until the server confirms it', async () => {
    const { h, server } = world();
    const [a, b] = [await server('a'), await server('b', 'a')];
    await h.clock.advance(500);
    const request = vi.spyOn(b.cluster, 'request').mockRejectedValue(new Error('lost'));
    await expect(h.within(b.ban('ada'), 50)).rejects.toEqual(code('ERR_UNREACHABLE'));
    await h.clock.advance(5000);
    expect(a.banned).toEqual([]);
    request.mockRestore();
    await h.clock.advance(3000);
    expect(a.banned).toEqual(['ada']);
  });

  test('a new server gets no old ban', async () => {
    const { h, server } = world();
    const a = await server('a');
    await h.within(a.ban('ada'), 50);
    await h.clock.advance(31_000);
    const b = await server('b', 'a');
    await h.clock.advance(3000);
    expect(b.banned).toEqual([]);
  });

  test('a crashed worker and a leaving server need not confirm', async () => {
    const { h, member, server } = world();
    const [a, b, worker] = [await server('a'), await server('b', 'a'), await member('c', { join: 'a' })];
    await h.clock.advance(2000);
    await worker.close();
    await h.within(Promise.all([b.cluster.leave(), a.ban('ada')]), 5000);
    expect(a.banned).toEqual(['ada']);
  });
});

test('revoke ends a subscriber that is still catching up', async () => {
  const h = new Harness();
  const [channels] = (await h.members(2)).map((member) => createChannels(member));
  await h.clock.advance(100);
  const [ready, ended, ignore] = [vi.fn(), vi.fn(), () => {}];
  const callbacks = { ready, ended, message: ignore, presence: ignore, gap: ignore };
  channels?.port?.attach({ channel: 'room', user: 'ada', sender: 'tab', reads: true, watches: false, ...callbacks });
  await h.within(Promise.resolve(channels?.revoke('ada', 'room')), 100);
  expect(ended).toHaveBeenCalledExactlyOnceWith(code('ERR_REFUSED'));
  expect(ready).not.toHaveBeenCalled();
});
