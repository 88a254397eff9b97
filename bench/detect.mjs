// How long until all survivors have given up a member whose process was killed or paused.
import { setTimeout as sleep } from 'node:timers/promises';
import { withClusters } from './processes.mjs';

const FAULTS = { killed: 'SIGKILL', paused: 'SIGSTOP' };
const LOOK_MS = 20;
/** The time between the faults of two clusters, so that their reactions do not compete for the cores. */
const STAGGER_MS = 200;

/**
 * For each fault, new clusters of all libraries run side by side, because most of the time is waiting.
 * @param sizes - by the kind's name.
 * @returns rows of `{ kind, members, fault, capS, allS?, wrong }`. `allS` is missing if it exceeds `capS`, and `wrong`
 *   counts the healthy members that were given up.
 */
export async function measureDetection(kinds, { sizes, settleMs, capS }) {
  const wanted = kinds.flatMap((kind) => sizes[kind.name].map((members) => [kind, members]));
  const rows = [];
  for (const fault of Object.keys(FAULTS)) {
    const later = (cluster, i) => sleep(settleMs + i * STAGGER_MS).then(() => detect(cluster, fault, capS));
    rows.push(...(await withClusters(wanted, (clusters) => Promise.all(clusters.map(later)))));
  }
  return rows;
}

async function detect({ kind, members }, fault, capS) {
  const [victim, survivors] = [members.at(-1), members.slice(0, -1)];
  const fromMs = Date.now();
  victim.kill(FAULTS[fault]);
  const views = () => survivors.map(({ view }) => view.get(victim.id));
  const isKnown = () => views().every(({ up }) => !up);
  while (!isKnown() && Date.now() - fromMs < capS * 1000) await sleep(LOOK_MS);
  return {
    kind: kind.name,
    members: members.length,
    fault,
    capS,
    allS: isKnown() ? (Math.max(...views().map(({ atMs }) => atMs)) - fromMs) / 1000 : undefined,
    wrong: survivors.flatMap(({ view }) => [...view].filter(([id, { up }]) => !up && id !== victim.id)).length,
  };
}
