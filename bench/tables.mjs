// The figures as tables for people.
import { judge } from './ratios.mjs';

function table(head, rows) {
  const widths = head.map((_, i) => Math.max(...[head, ...rows].map((row) => row[i].length)));
  const line = (row) => row.map((cell, i) => (i === 0 ? cell.padEnd(widths[i]) : cell.padStart(widths[i]))).join('  ');
  return [line(head), widths.map((w) => '-'.repeat(w)).join('  '), ...rows.map(line)].join('\n');
}

const whole = (value) => Math.round(value).toLocaleString('en-US');
const fixed = (value, digits) => (value === undefined ? '–' : value.toFixed(digits));

/** Seconds until all members have given up a failed one. */
export function detectionTable(rows) {
  const body = rows.map(({ kind, members, fault, run, allS, capS, wrong }) =>
    [kind, members, fault, run, allS === undefined ? `> ${capS}` : fixed(allS, 3), wrong].map(String),
  );
  return table(['library', 'members', 'fault', 'run', 'seconds', 'others given up'], body);
}

/** The latency of broadcasts, and how many arrive. */
export function broadcastTable(rows) {
  const shares = rows
    .filter(({ kind }) => kind)
    .map(({ kind, members, run, share }) => [kind, members, run, fixed(100 * share, 1)].map(String));
  return `${comparisonTable(rows.filter(({ peer }) => peer))}\n\n${table(['library', 'members', 'run', 'delivered, %'], shares)}`;
}

/** Idle packets, bytes, processor time and memory; ratios are ours ÷ theirs, below 1 is cheaper. */
export function idleTable(rows) {
  const iso = new Map(rows.filter((r) => r.kind === 'isogossip' && !r.error).map((r) => [r.members, r]));
  const body = rows.map((row) => {
    if (row.error) return [row.kind, String(row.members), row.error, '', '', '', '', '', '', ''];
    const own = row.kind === 'isogossip' ? undefined : iso.get(row.members);
    const ratio = (name) => (own ? `${fixed(own[name] / row[name], 3)}×` : '–');
    return [
      row.kind,
      String(row.members),
      fixed(row.packets, 2),
      fixed(row.bytes, 1),
      ratio('bytes'),
      fixed(row.datagramBytes, 1),
      `${fixed(row.cpuMs, 2)} ms`,
      ratio('cpuMs'),
      `${fixed(row.rss / 2 ** 20, 1)} MB`,
      row.downs === 0 ? 'yes' : `no (${row.downs} given up)`,
    ];
  });
  const head = [
    'members',
    'N',
    'packets/s',
    'bytes/s',
    'ours ÷ it',
    'UDP bytes/s',
    'CPU/s',
    'ours ÷ it',
    'memory',
    'idle',
  ];
  const title = 'Idle, sent per member and second (IP packets and bytes, headers included, counted by the kernel)';
  return `${title}\n${table(head, body)}`;
}

/** What the tables that grow with a cluster cost. */
export function scaleTable(rows) {
  const body = rows.map(({ of, size, what, run, value }) => [of, whole(size), what, String(run), fixed(value, 1)]);
  return table(['table', 'entries', 'cost', 'run', ''], body);
}

/** The bytes that a client receives, without and with a compressor. */
export function compressionTable(rows) {
  const body = rows.map(({ what, plainBytes, deflateBytes }) => [
    what,
    whole(plainBytes),
    whole(deflateBytes),
    fixed(deflateBytes / plainBytes, 2),
  ]);
  return table(['sent as', 'bytes', 'with deflate', 'ratio'], body);
}

/** A durable store's median write, and what loading it adds to a new process. */
export function durableTable(rows) {
  const body = rows.map(({ entries, writeMs, insertMs, loadMs, heapBytes, rssBytes }) => [
    whole(entries),
    ...[writeMs, insertMs, writeMs / insertMs].map((value) => fixed(value, 2)),
    ...[loadMs, heapBytes / 2 ** 20, rssBytes / 2 ** 20].map((value) => whole(value)),
  ]);
  return table(['entries', 'write, ms', 'INSERT, ms', 'ratio', 'load, ms', 'heap, MiB', 'RSS, MiB'], body);
}

/** One cost in each row, beside that of another system. */
export function comparisonTable(rows) {
  const amount = (value, unit) =>
    value === undefined ? '–' : `${value < 100 ? fixed(value, 2) : whole(value)} ${unit}`;
  const body = rows.map(({ what, unit, run, ours, theirs, peer, ratios = [ours / theirs] }) => [
    what,
    String(run),
    amount(ours, unit),
    amount(theirs, unit),
    peer,
    ratios.map((ratio) => fixed(ratio, 2)).join(', '),
    judge([{ ratios }]).isUneven ? 'the instances differ' : '',
  ]);
  return table(['measurement', 'run', 'isogossip', 'other', 'compared with', 'ratio', ''], body);
}

/** The traffic of a simulated member, and the time to detect a crash. */
export function growthTable(rows) {
  const body = rows.map(({ members, rest, churn, deathMs }) => [members, rest.bytes, churn.bytes, deathMs].map(whole));
  return table(['members', 'idle B/s', 'churn B/s', 'detection ms'], body);
}

export function backendIdleTable(rows) {
  const body = rows.map(({ database, isDirect, replicas, hasJobs, perSecond }) => [
    database,
    isDirect ? 'direct' : 'relayed',
    String(replicas),
    hasJobs ? 'yes' : 'no',
    fixed(perSecond, 2),
  ]);
  return table(['database', 'frames', 'replicas', 'jobs', 'commands/s per replica'], body);
}

/** What other users notice of one user's load. */
export function oneUserTable(rows) {
  const body = rows.map(({ load, error, gaps, lost, p99Ms, maxMs, turnMs, heapMb, rssMb }) =>
    error
      ? [load, error, '', '', '', '', '', '']
      : [
          load,
          whole(gaps),
          whole(lost),
          `${whole(p99Ms)} ms`,
          `${whole(maxMs)} ms`,
          `${whole(turnMs)} ms`,
          `${whole(heapMb)} MB`,
          `${whole(rssMb)} MB`,
        ],
  );
  return table(
    ['one user does', 'gaps', 'lost', 'p99', 'longest', 'CPU of longest turn', 'peak heap', 'peak RSS'],
    body,
  );
}

/** A gateway's cost, in all and for each of its leaves. */
export function leavesTable(rows) {
  const body = rows.map((row) =>
    row.error
      ? [whole(row.leaves), row.error, '', '', '', '', '']
      : [
          whole(row.leaves),
          `${fixed(row.attachS, 1)} s`,
          `${fixed(row.rssPerLeaf / 1024, 1)} kB`,
          `${fixed(row.heapPerLeaf / 1024, 1)} kB`,
          `${fixed(row.cpuShare * 100, 1)} %`,
          `${fixed(row.changeBytes, 0)} B`,
          `${fixed(row.changeCpuMs, 0)} ms`,
        ],
  );
  const head = [
    'idle leaves',
    'all let in after',
    'memory a leaf',
    'heap a leaf',
    'CPU at idle',
    'a change',
    'its CPU',
  ];
  return table(head, body);
}
