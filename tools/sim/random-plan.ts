/** Random plans for the soak test: a small cluster with any combination of faults. The seed determines the plan. */
import { Random } from '../../src/protocol/random.js';
import type { Action, PlainNetwork, Plan, Step } from './plan.js';
import { V1_FROM } from './plan.js';

type Draw<T> = (random: Random) => T;

const FIRST_MS = 5000;
const DURATION_MS = 150_000;

/** Makes the plan of a seed. */
export function randomPlan(seed: number): Plan {
  const random = new Random(seed);
  const members = 3 + random.below(14);
  const gateways = chance(random, 0.25) ? Math.min(members, 2 + random.below(2)) : 0;
  const leaves = gateways > 0 ? 1 + random.below(5) : 0;
  const v1 = chance(random, 0.25) ? 1 + random.below(3) : 0;
  const cluster = { members, gateways, leaves, v1 };
  const steps = Array.from({ length: 2 + random.below(12) }, () => randomStep(random, cluster));
  return {
    scenario: 'soak',
    seed,
    ...cluster,
    preset: oneOf(random, ['lan', 'lan', 'lan', 'local', 'wan']),
    start: 'connected',
    network: chance(random, 0.4) ? mildNetwork(random) : {},
    durationMs: DURATION_MS,
    steps: [
      ...clocks(random, members),
      ...onePartition(steps),
      ...wallClocks(random, members),
      ...traffic(random, cluster, steps),
      ...forgetting(random, members + leaves),
      ...departure(random, cluster),
    ].sort((a, b) => a.atMs - b.atMs),
  };
}

/** Draws one step. The first gateway is spared, so that leaves always have one. */
function randomStep(
  random: Random,
  { members, gateways, leaves, v1 }: Pick<Plan, 'members' | 'gateways' | 'leaves' | 'v1'>,
): Step {
  const spared = gateways > 0 ? 1 : 0;
  const member = spared + random.below(members - spared);
  const leaf = members + random.below(Math.max(1, leaves));
  const peer = V1_FROM + random.below(Math.max(1, v1));
  const kind = random.below(10);
  const when = { atMs: FIRST_MS + random.below(DURATION_MS - FIRST_MS), forMs: 200 * 2 ** (random.unit() * 8) };
  const action =
    kind === 0 && leaves > 0
      ? oneOf(random, LEAF)(random)(leaf)
      : kind === 1 && v1 > 0
        ? oneOf(random, ANYBODY)(random)(peer)
        : kind === 2
          ? oneOf(random, WHOLE)(random, members)
          : oneOf(random, [...MEMBER, ...ANYBODY])(random)(member, spared + random.below(members - spared));
  return { ...when, forMs: Math.round(when.forMs), ...action };
}

/** Messages that are sent while the faults happen, to and from the members that they hit. */
function traffic(
  random: Random,
  { members, leaves }: Pick<Plan, 'members' | 'leaves'>,
  faults: readonly Step[],
): Step[] {
  return random.sample(faults, 3).flatMap((fault): Step[] => {
    const other = random.below(members + leaves);
    const hit = 'member' in fault && fault.member < V1_FROM ? fault.member : random.below(members);
    if (hit === other) return [];
    const [from, to] = chance(random, 0.5) ? [hit, other] : [other, hit];
    const times = 5 + random.below(25);
    const everyMs = oneOf(random, [1, 50, 500]);
    const atMs = Math.max(0, fault.atMs - random.below(times * everyMs));
    const burst = { atMs, times, everyMs, bytes: oneOf(random, [10, 2000, 30_000]) };
    if (chance(random, 0.7)) return [{ do: 'send', from, to, ...burst }];
    return [{ do: 'broadcast', member: from, reliable: true, ...burst, bytes: Math.min(burst.bytes, 2000) }];
  });
}

/** In some runs a member forgets another, which sends before and afterwards, in a burst or with long pauses. */
function forgetting(random: Random, natives: number): Step[] {
  if (!chance(random, 0.5)) return [];
  const member = random.below(natives);
  const about = (member + 1 + random.below(natives - 1)) % natives;
  const everyMs = oneOf(random, [50, 2000, 70_000]);
  const burst = { atMs: FIRST_MS + random.below(DURATION_MS - 2 * everyMs), times: 3, everyMs, bytes: 10 };
  const [from, to] = chance(random, 0.5) ? [member, about] : [about, member];
  return [
    { do: 'broadcast', member: about, reliable: true, ...burst },
    { do: 'send', from, to, ...burst },
    { do: 'forget', member, about, atMs: burst.atMs + random.below(2 * everyMs) },
  ];
}

/** In some runs up to three members leave, each right after a broadcast. Earlier ones have pruned the tree. */
function departure(random: Random, { members, leaves }: Pick<Plan, 'members' | 'leaves'>): Step[] {
  if (!chance(random, 0.5)) return [];
  const firstMs = FIRST_MS + random.below(DURATION_MS - FIRST_MS);
  const apartMs = oneOf(random, [0, 5, 3000]);
  return Array.from({ length: 1 + random.below(3) }, (_, i): Step[] => {
    const member = 1 + random.below(members + leaves - 1);
    const atMs = firstMs + i * apartMs;
    const broadcast = { do: 'broadcast', member, reliable: true, everyMs: 500 } as const;
    return [
      { ...broadcast, atMs: firstMs - FIRST_MS, times: 3, bytes: 10 },
      { ...broadcast, atMs, times: 1, bytes: oneOf(random, [10, 10, 60_000]) },
      { do: 'leave', member, atMs },
    ];
  }).flat();
}

type About = (member: number, other: number) => Action;
const ways: Draw<'in' | 'out' | 'both'> = (random) => oneOf(random, ['in', 'out', 'both']);

/** Faults that apply to every kind of member. */
const ANYBODY: readonly Draw<(member: number) => Action>[] = [
  (random) => (member) => ({ do: 'crash', member, how: oneOf(random, ['killed', 'silent']) }),
  () => (member) => ({ do: 'leave', member }),
  () => (member) => ({ do: 'restart', member }),
  (random) => (member) => ({ do: 'metadata', member, bytes: oneOf(random, [0, 20, 600, 20_000]) }),
  (random) => (member) => ({
    do: 'broadcast',
    member,
    bytes: oneOf(random, [10, 1000, 60_000]),
    times: 1 + random.below(20),
    everyMs: 1 + random.below(500),
    reliable: chance(random, 0.5),
  }),
];

const LEAF: readonly Draw<(member: number) => Action>[] = [
  ...ANYBODY,
  () => (member) => ({ do: 'disconnect', member }),
  () => (member) => ({ do: 'hide', member }),
  () => (member) => ({ do: 'suspend', member }),
];

const MEMBER: readonly Draw<About>[] = [
  () => (member) => ({ do: 'suspend', member }),
  (random) => (member) => ({ do: 'slow', member, lateMs: 20 + random.below(1500) }),
  () => (member) => ({ do: 'proxy', member }),
  (random) => (member) => ({ do: 'busy', member, handlerMs: oneOf(random, [1, 30, 500]) }),
  (random) => (member) => ({ do: 'throttle', member, bytesPerS: oneOf(random, [16_000, 125_000]) }),
  (random) => (member) => ({ do: 'deafen', member, ways: ways(random) }),
  (random) => (member) => ({ do: 'flip-flop', member, everyMs: 100 + random.below(10_000), ways: ways(random) }),
  (random) => (member) => ({ do: 'links', member, ways: ways(random), network: { loss: 0.2 + random.unit() * 0.8 } }),
  (random) => (member, other) =>
    member === other
      ? { do: 'suspend', member }
      : { do: 'cut', from: member, to: other, ways: oneOf(random, ['one', 'both']) },
];

const WHOLE: readonly ((random: Random, members: number) => Action)[] = [
  (random, members) => ({
    do: 'partition',
    members: Array.from({ length: members }, (_, i) => i).filter(() => chance(random, 0.4)),
  }),
  (random) => ({ do: 'network', network: mildNetwork(random) }),
  (random) => ({ do: 'network', network: { loss: 0.3 + random.unit() * 0.6 } }),
  (random) => ({ do: 'network', network: { bandwidthBytesPerS: 1000 + random.below(50_000), queueBytes: 10_000 } }),
];

/** A network mild enough that all members count as connected. */
function mildNetwork(random: Random): PlainNetwork {
  const share = () => (chance(random, 0.5) ? random.unit() * 0.1 : 0);
  return {
    delayMs: oneOf(random, [1, 20, [1, 50]] as const),
    jitterMs: random.below(60),
    loss: share(),
    duplicate: share(),
    reorder: share(),
    corrupt: share(),
  };
}

/** In some runs clocks drift, and are skewed within the range that members tolerate. */
function clocks(random: Random, members: number): Step[] {
  if (!chance(random, 0.3)) return [];
  return [random.below(members), random.below(members)].map((member) => ({
    atMs: 0,
    do: 'clock',
    member,
    aheadMs: random.below(20_000) - 10_000,
    drift: (random.unit() - 0.5) / 1000,
  }));
}

/** In some runs wall clocks jump by seconds or hours, and are later corrected. */
function wallClocks(random: Random, members: number): Step[] {
  if (!chance(random, 0.3)) return [];
  return Array.from({ length: 1 + random.below(8) }, () => ({
    atMs: random.below(DURATION_MS),
    forMs: 500 * 2 ** random.below(8),
    do: 'set-clock',
    member: random.below(members),
    aheadMs: (random.below(2) * 2 - 1) * oneOf(random, [3000, 30_000, 3_600_000, 86_400_000]),
  }));
}

/** Keeps only the first partition. With several, no member might reach a majority. */
function onePartition(steps: readonly Step[]): readonly Step[] {
  const first = steps.find((step) => step.do === 'partition');
  return steps.filter((step) => step.do !== 'partition' || step === first);
}

function chance(random: Random, share: number): boolean {
  return random.unit() < share;
}

function oneOf<T>(random: Random, items: readonly T[]): T {
  return items[random.below(items.length)] as T;
}
