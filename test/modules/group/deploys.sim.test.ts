/** `requestAny` between servers and leaves on links with delay, while members leave, crash or are cut off. */
import { expect } from 'vitest';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import type { Cluster } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { Random } from '../../../src/protocol/random.js';
import { Harness, recorder } from '../../support/cluster-harness.js';
import { seeded } from '../../support/sim/seeded.js';
import type { PairSocket } from '../../support/socket-pair.js';
import { TRUSTING } from '../../support/trusting.js';
import { once } from './fleet.js';

const simulate = seeded();

/** Seven servers, three tabs and two leaf workers. One gateway, one worker and one tab are not `mortal`. */
async function world(seed: number) {
  const h = new Harness();
  const link = { delayMs: 0, cut: new Set<string>() };
  const sleep = (ms: number) => new Promise<void>((resolve) => (ms ? h.clock.schedule(ms, resolve) : resolve()));
  const servers = await h.members(7, (index) => {
    const address = `m${index}`;
    const transport = h.network.transport({ address });
    const { send, close } = transport;
    transport.send = async (to, frame, options) => {
      const copy = frame.slice();
      await sleep(link.delayMs);
      if (!link.cut.has(address) && !link.cut.has(to)) await send(to, copy, options);
    };
    transport.close = () => sleep(link.delayMs).then(close);
    return {
      transport,
      preset: 'lan',
      seed: seed * 100 + index,
      logger: recorder(),
      tags: index > 2 ? ['worker'] : [],
    };
  });
  const sockets: PairSocket[] = [];
  const gateways = new Map<string, Gateway>();
  for (const server of servers.slice(0, 4)) {
    const url = `wss://${server.address}/`;
    const gateway = await createGateway(server, {
      ...TRUSTING,
      url,
      authorize: ({ ticket }) => ({ tags: [`${ticket}`] }),
    });
    const accept = gateway.accept.bind(gateway);
    gateway.accept = (accepted, ...rest) => {
      const socket = accepted as unknown as PairSocket;
      for (const end of [socket, socket.peer as PairSocket]) {
        sockets.push(end);
        end.send = (data) => {
          const message = { data: typeof data === 'string' ? data : data.slice().buffer };
          if (end.readyState === 1) void sleep(link.delayMs).then(() => end.peer?.tell('message', message));
        };
        end.close = (code = 1005, reason = '') => {
          if (end.readyState >= 2) return;
          end.readyState = 2;
          void sleep(link.delayMs).then(() => [end.peer, end].map((one) => one?.ended(code, reason)));
        };
      }
      return accept(accepted, ...rest);
    };
    gateways.set(url, gateway);
  }
  const members = [...servers];
  for (const tag of ['tab', 'tab', 'tab', 'worker', 'worker']) {
    const leaf = await h.leaf(gateways, { preset: 'lan', seed: seed * 100 + members.length }, async () => tag);
    await h.within(leaf.join(), 5000);
    members.push(leaf);
  }
  await h.clock.advance(1500);
  const mortal = members.filter((_, index) => ![0, 6, 7].includes(index));
  return { h, link, sleep, sockets, members, mortal };
}

/** Stops seven members under traffic. @returns the errors of callers that stay, and the calls that ran twice. */
async function run(seed: number, hasFaults: boolean) {
  const { h, link, sleep, sockets, members, mortal } = await world(seed);
  const random = new Random(seed);
  const runs: number[] = [];
  const errors: string[] = [];
  const stopped = new Set<Cluster>();
  let open = 0;
  let isCalling = true;
  async function call(caller: Cluster) {
    const group = createGroup(caller, { tag: 'worker' });
    while (isCalling && !stopped.has(caller)) {
      const isHasty = random.below(10) === 0;
      open++;
      void group
        .requestAny(once, runs.push(0) - 1, isHasty ? { timeoutMs: 30 } : {})
        .catch(
          ({ code, message }) => stopped.has(caller) || (isHasty && code === 'ERR_TIMEOUT') || errors.push(message),
        )
        .finally(() => open--);
      await sleep(1 + random.below(30));
    }
  }
  link.delayMs = [1, 5, 20][seed % 3] as number;
  try {
    for (const member of members) {
      if (!member.self.tags.includes('worker')) void call(member);
      else
        member.handle(once, async ({ data }) => {
          runs[data as number] = (runs[data as number] as number) + 1;
          await sleep(random.below(2) * random.below(200));
        });
    }
    const gapMs = [2, 50, 500][random.below(3)] as number;
    await h.clock.advance(200);
    for (const member of random.sample(mortal, 7)) {
      await h.clock.advance(random.below(gapMs));
      const fault = hasFaults ? ['kill', 'hurry', 'cut', 'reset', 'none'][random.below(5)] : 'none';
      if (fault === 'reset') sockets[random.below(sockets.length)]?.terminate();
      if (fault === 'cut') {
        link.cut.add(member.address);
        h.clock.schedule(random.below(1500), () => link.cut.delete(member.address));
        await h.clock.advance(random.below(100));
      }
      stopped.add(member);
      void (fault === 'kill'
        ? member.close()
        : member.leave(fault === 'hurry' ? { timeoutMs: random.below(100) } : {}));
    }
    await h.clock.advance(500);
    isCalling = false;
    await h.until(() => open === 0, 60_000);
  } finally {
    link.delayMs = 0;
    await h.within(Promise.all(members.map((member) => member.close())), 30_000);
  }
  expect(runs.filter(Boolean).length).toBeGreaterThan(50);
  const twice = runs.filter((count) => count > 1).length;
  return { errors, twice };
}

simulate('a graceful deploy fails no call and repeats none', 12, async (seed) => {
  expect(await run(seed, false)).toEqual({ errors: [], twice: 0 });
});

simulate('no call runs twice among kills and cuts', 12, async (seed) => {
  expect((await run(seed, true)).twice).toBe(0);
});
