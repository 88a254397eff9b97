// The latency of best-effort broadcasts, from the call to the handler at the slowest member.
import { setTimeout as sleep } from 'node:timers/promises';
import { withClusters } from './processes.mjs';
import { compare } from './ratios.mjs';
import { inTurns } from './scene.mjs';
import { sum } from './statistics.mjs';

const OWN = 'isogossip';
const MESSAGE_BYTES = 100;
const PER_SECOND = 20;
/** After this long without a delivery, the rest counts as lost. */
const QUIET_MS = 1500;
const LOOK_MS = 100;

let lastRun = 0;

/** @returns `{ p50Ms, share }`, where `share` of the expected deliveries happened. */
async function send({ members: [sender, ...others] }, load) {
  const run = ++lastRun;
  const { messages } = await sender.ask({ cmd: 'send', run, bytes: MESSAGE_BYTES, ...load }, 'sent');
  let [heard, share] = [[], 0];
  for (let quietMs = 0; share < 1 && quietMs < QUIET_MS; quietMs += LOOK_MS) {
    await sleep(LOOK_MS);
    heard = await Promise.all(others.map((one) => one.ask({ cmd: 'heard', run }, 'heard')));
    const now = sum(heard.map((one) => one.messages)) / (messages * others.length);
    if (now > share) quietMs = 0;
    share = now;
  }
  return { share, p50Ms: Math.max(...heard.flatMap(({ p50Ms }) => p50Ms ?? [])) };
}

/** Lets clusters take turns. @returns the results of each. */
function play(kinds, { members, warm, turns, seconds }, settleMs) {
  return withClusters(
    kinds.map((kind) => [kind, members]),
    async (clusters) => {
      // Only JavaScript has a compiler to warm up.
      const scripts = clusters.filter(({ kind }) => !kind.isCompiled);
      await Promise.all(
        scripts.map((one) => send(one, one.kind.slow ? { ...warm, perSecond: warm.perSecond / 4 } : warm)),
      );
      await sleep(settleMs);
      return inTurns(clusters, turns, (cluster) => send(cluster, { seconds, perSecond: PER_SECOND }));
    },
  );
}

/** @returns rows as `compare` makes them, and `{ kind, members, share }` for each large cluster. */
export async function measureBroadcasts(kinds, { small, large, settleMs }) {
  const peers = kinds.map(({ name }) => name).filter((name) => name !== OWN);
  const rows = (systems, results, { members }, mustAgree) => {
    const values = results.map((turns) => turns.map(({ p50Ms }) => p50Ms));
    return compare({ what: `${members} members`, unit: 'ms', mustAgree }, systems, values, OWN, peers);
  };
  const paired = [kinds[0], ...kinds];
  const ofSmall = await play(paired, small, settleMs);

  // Large clusters run alone, because the idle work of one would delay the others.
  const scalable = kinds.filter(({ meshed }) => !meshed);
  const ofLarge = [];
  for (const kind of scalable) ofLarge.push(...(await play([kind], { ...large, turns: 1 }, settleMs)));
  return [
    ...rows(paired, ofSmall, small),
    ...rows(scalable, ofLarge, large, true),
    ...scalable.map(({ name }, i) => ({ kind: name, members: large.members, share: ofLarge[i][0].share })),
  ];
}
