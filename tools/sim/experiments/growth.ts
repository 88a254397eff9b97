/**
 * Measures the cost per member in clusters of 100, 1,000 and 10,000 under the same workload: crashes, leaves, joins,
 * broadcasts and a temporary partition.
 */
import { Random } from '../../../src/protocol/random.js';
import { figuresOf } from '../figures.js';
import { heapBytes } from '../heap.js';
import type { Moment } from '../meter.js';
import type { Plan, Step } from '../plan.js';
import { runPlan } from '../run.js';
import { planOf } from '../scenarios.js';
import { type Experiment, percent, seconds, table } from './experiment.js';

/** The phases of a run, in virtual seconds. Even 10,000 members learn of the crashes before the partition. */
const PARTS = {
  rest: [3, 8],
  churn: [8, 14],
  partition: [32, 57],
  reunion: [57, 67],
} as const;
type Part = keyof typeof PARTS;

const BROADCAST_EVERY_S = 1;
const CHURN_EVERY_S = 2;
/** How long a member that has left is away. */
const AWAY_S = 5;

/** Members that are cut off from all others. */
const CUT_OFF = 10;

const SCHEDULE = [
  `In the \`rest\` phase, the cluster is idle for ${lasts('rest')}.`,
  `In \`churn\` (${lasts('churn')}), a member broadcasts 100 bytes every ${BROADCAST_EVERY_S} s, and one member fails every ${CHURN_EVERY_S} s.`,
  `The simulated failures rotate between an unresponsive host, a killed process, and a member that leaves for ${AWAY_S} s.`,
  `In \`partition\`, ${CUT_OFF} members are cut off for ${lasts('partition')}.`,
  `\`reunion\` is the ${lasts('reunion')} after the partition ends.`,
].join(' ');

/** The cost per member and second in one phase. */
interface Cost {
  bytes: number;
  packets: number;
  cpuMs: number;
}

/** One cluster's figures. */
interface Growth extends Record<Part, Cost> {
  /** Names the row among others in `bench/figures.json`. */
  kind: string;
  members: number;
  cutOff: number;
  /** A readable description of the workload. */
  schedule: string;
  /** Heap of the whole simulation, divided by its members. */
  heapBytes: number;
  /** The longest time from a crash until the last member has marked it dead. */
  deathMs: number;
  broadcasts: number;
  /** The delivered fraction, among receivers that were present throughout. */
  delivered: number;
  /** From the end of the partition until all members see each other. */
  wholeMs: number;
  violations: number;
  cpuS: number;
}

/** The experiment. */
export const growth: Experiment = (quick, progress, only) => {
  const sizes = quick ? [30, 100] : [100, 1000, 10_000];
  const rows = (only === undefined ? sizes : [only]).map((members) => {
    const row = play(members);
    progress(JSON.stringify(row));
    return row;
  });
  const parts = Object.keys(PARTS) as Part[];
  const costs = parts.flatMap((part) =>
    rows.map(({ members, [part]: { bytes, packets, cpuMs } }) => [
      part,
      members,
      Math.round(bytes),
      packets.toFixed(1),
      cpuMs.toFixed(2),
    ]),
  );
  const ends = rows.map((row) => [
    row.members,
    `${Math.round(row.heapBytes / 1024)} kB`,
    seconds(row.deathMs),
    percent(row.delivered, 1),
    seconds(row.wholeMs),
    row.violations,
    Math.round(row.cpuS),
  ]);
  const text = [
    `Seed 1. The same happens to each cluster, however large. ${SCHEDULE}`,
    '',
    table(['', 'members', 'bytes/s a member', 'packets/s', 'processor ms/s'], costs),
    '',
    table(
      [
        'members',
        'heap a member',
        'all know of a crash after, at most (s)',
        'broadcasts arrived',
        'all see all after the partition (s)',
        'rules broken',
        'processor time (s)',
      ],
      ends,
    ),
  ].join('\n');
  return { title: 'The same in clusters of 100 to 10,000', text, rows };
};

function play(members: number): Growth {
  const { samples, moments, violations } = runPlan(plan(members), { heapBytes });
  const { detection, convergenceMs, memory, speed } = figuresOf([samples]);
  const receivers = samples.messages.reduce((sum, message) => sum + message.receivers, 0);
  const arrived = samples.messages.reduce((sum, { timesMs }) => sum + timesMs.length, 0);
  const costs = Object.entries(PARTS).map(([part, [fromS, toS]]) => [part, cost(moments, fromS, toS, members)]);
  return {
    kind: `${members} members`,
    members,
    cutOff: CUT_OFF,
    schedule: SCHEDULE,
    ...(Object.fromEntries(costs) as Record<Part, Cost>),
    heapBytes: memory?.heapBytesPerMember ?? Number.NaN,
    deathMs: Math.max(detection.silent.fullMs.max, detection.killed.fullMs.max),
    broadcasts: samples.messages.length,
    delivered: arrived / receivers,
    wholeMs: convergenceMs.count > 0 ? convergenceMs.max : Number.NaN,
    violations: violations.length,
    cpuS: speed.cpuS,
  };
}

function lasts(part: Part): string {
  const [fromS, toS] = PARTS[part];
  return `${toS - fromS} s`;
}

/** The mean cost per member and second between two times. */
function cost(moments: readonly Moment[], fromS: number, toS: number, members: number): Cost {
  const before = moments.find(({ atS }) => atS === fromS);
  const during = moments.filter(({ atS }) => atS > fromS && atS <= toS);
  const mean = (of: (moment: Moment) => number) => during.reduce((sum, moment) => sum + of(moment), 0) / during.length;
  return {
    bytes: mean(({ bytesPerMember }) => bytesPerMember),
    packets: mean(({ packetsPerMember }) => packetsPerMember),
    cpuMs: ((during.at(-1)?.cpuMs ?? Number.NaN) - (before?.cpuMs ?? Number.NaN)) / during.length / members,
  };
}

function plan(members: number): Plan {
  const random = new Random(1);
  const [fromS, toS] = PARTS.churn;
  const [cutS, healedS] = PARTS.partition;
  const chosen = random.sample(
    Array.from({ length: members }, (_, i) => i),
    CUT_OFF + Math.ceil((toS - fromS) / CHURN_EVERY_S),
  );
  // Crashed members cannot be part of the partition.
  const away = chosen.splice(CUT_OFF);
  const others = Array.from({ length: members }, (_, i) => i).filter((member) => !away.includes(member));
  const steps: Step[] = away.map((member, i) => {
    const atMs = (fromS + i * CHURN_EVERY_S) * 1000;
    if (i % 3 === 2) return { atMs, forMs: AWAY_S * 1000, do: 'leave', member };
    return { atMs, do: 'crash', member, how: i % 3 === 0 ? 'silent' : 'killed' };
  });
  for (let atS = fromS; atS < toS; atS += BROADCAST_EVERY_S) {
    const member = others[random.below(others.length)] as number;
    steps.push({ atMs: atS * 1000 + 500, do: 'broadcast', member, bytes: 100, times: 1, everyMs: 0, reliable: false });
  }
  steps.push({ atMs: cutS * 1000, forMs: (healedS - cutS) * 1000, do: 'partition', members: chosen });
  return { ...planOf('steady', { members, seed: 1 }), scenario: 'growth', steps, durationMs: healedS * 1000 };
}
