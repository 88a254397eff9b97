// @ts-check
/** The page of metrics, from the table in `src/cluster/metrics.ts`. */
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import { table } from './api.mjs';

/** @typedef {Record<string, { kind: string, help: string }>} Metrics */

const INTRO = `# Metrics

\`cluster.stats()\` returns the numbers on this page. Gauges are current values. Counters start at 0 and only increase, except \`packetsSealed\`.
[Monitoring](../operate/monitoring.md#metrics-with-prometheus) serves them to Prometheus, and has alerts.

The metrics of a module are totals for the local member: \`store.*\` adds up all of its open stores, and \`quorum.*\` includes elections and locks.
A store, group, ring, quorum or set of locks has its own numbers in its \`stats()\` method, without the prefix.`;

/**
 * The sections of the page. A metric is in the first one that matches its name.
 * @type {{ title: string, names: RegExp, note?: string }[]}
 */
const SECTIONS = [
  { title: 'Errors', names: /(handlers|effects|assertions)Failed$/ },
  {
    title: 'Membership',
    names:
      /^(members|localHealth|seed|join|contacts|(indirectP|p)robes|deaths|refutations|pauses|idConflicts|events|lateAcks)/,
  },
  {
    title: 'Messages and requests',
    names: /^(messages|module|(incomingR|r)equests|responses|repl|payloads|backlog|stream(?!s\.))/,
  },
  { title: 'Broadcasts', names: /^(broadcast|callsReachedNobody|missing|neighbours)/ },
  { title: 'Groups and rings', names: /^(group|ring)\./ },
  {
    title: 'Gateways',
    names: /^(gateway\.|leaves|leaf|relayed|foreignOrigins|policies|authorize)/,
    note: 'Counters that are named after leaves also count clients.',
  },
  { title: 'Leaves', names: /^(attach|current|waiting)/ },
  { title: 'Channels', names: /^channels\./ },
  { title: 'Streamed responses', names: /^streams\./ },
  { title: 'Backend', names: /^backend\./ },
  { title: 'Stores', names: /^store\./ },
  { title: 'Locks', names: /^locks\./ },
  { title: 'Voters', names: /^quorum\./ },
  { title: 'Schedules', names: /^schedule\./ },
  { title: 'Go peers', names: /^(v1|goElection\.)/ },
  {
    title: 'Transports',
    names: /^transport\./,
    note: "Each of these has a counterpart `leaf.NAME`, which counts the same events on a gateway's connections to browser tabs and other leaves.",
  },
  { title: 'Network input and output', names: /./, note: 'Each kind of invalid network input has its own counter.' },
];

/**
 * Metrics of a protocol's routine steps, on which no user can act. The page only names them. A counter that a log line
 * can name, or that reports a loss or a limit, does not belong here.
 */
const INTERNAL = {
  Membership: [
    'accusersIgnored',
    'digestsDiffered',
    'digestsSent',
    'evidence',
    'indirectProbes',
    'joinsRepeated',
    'newsWaiting',
    'pingsFromStrangers',
    'probesOpen',
    'pullsSent',
    'suspicionsRunning',
  ],
  'Messages and broadcasts': [
    'broadcastsHeld',
    'broadcastsInOneHop',
    'broadcastsRelayed',
    'duplicates',
    'grafts',
    'historySize',
    'ihavesSent',
    'neighbours',
    'prunes',
    'shortened',
    'strangersWaiting',
    'streamDuplicates',
    'streams',
  ],
  Stores: [
    'store.cellsFetched',
    'store.collected',
    'store.comparisons',
    'store.comparisonsDiffering',
    'store.refusedCollected',
  ],
  'Voters and locks': [
    'locks.sessionsWatched',
    'quorum.beginnings',
    'quorum.candidacies',
    'quorum.handOvers',
    'quorum.logEntries',
    'quorum.namesKnown',
    'quorum.preVotes',
    'quorum.termsOverheard',
    'quorum.votesRefused',
    'quorum.watchersWaiting',
    'quorum.wishesOpen',
  ],
  'Go peers': [
    'goElection.heartbeatsHeard',
    'goElection.heartbeatsSent',
    'v1LeafJoinsSent',
    'v1PingsReceived',
    'v1PingsSent',
  ],
};

/** Metrics whose description only repeats their name. They share one row of their table. */
const PLAIN = [
  /(Malformed|\.messagesNotSent)$/,
  /^(requests|frames|packets|v1Broadcasts|v1Packets)(Sent|Received)$|^broadcasts(Sent|Delivered)$/,
  /^(members(Suspect|Leaving)|probes|lateAcks|joins(Accepted|Rejected)|seedRetries|packetsFailed)$/,
  /^(leaves(Attached|Refused)|messagesInvalid|requestsInvalid)$/,
  /^(messages|requests)WithoutHandler$|^(frames|packets|payloads)Not(Decompressed|Decoded|Encoded)$/,
  /^(gateway\.(clients|leaves)|group\.(entered|left)|ring\.changes)$/,
  /^(channels\.(published|received|publishesFailed|framesSent)|streams\.started)$/,
  /^(store\.saves|locks\.locksGranted)$/,
  /^transport\.(oversizedDatagrams|socketErrors|wrongPaths|wrongMethod)$/,
];

const INTERNALS = 'Protocol internals';

const INTERNALS_NOTE = `These metrics follow the routine steps of the protocols, and need no action. The export \`metrics\` of \`isogossip/metrics\` has the \`kind\`, \`unit\` and \`help\` of every metric.`;

/** @param {string[]} names */
const codes = (names) => names.map((name) => `\`${name}\``).join(', ');

/**
 * The table of the metrics of one kind among `names`, if there are any. Those with the same meaning share a row.
 * @param {Metrics} metrics
 * @param {string[]} names
 * @param {string} kind
 */
function tableOf(metrics, names, kind) {
  const own = names.filter((name) => metrics[name]?.kind === kind);
  const plain = own.filter((name) => PLAIN.some((pattern) => pattern.test(name)));
  const others = own.filter((name) => !plain.includes(name));
  const texts = new Set(others.map((name) => metrics[name]?.help));
  const rows = [...texts].map((text) => [codes(others.filter((name) => metrics[name]?.help === text)), text]);
  if (plain.length > 0) rows.push([codes(plain), 'As named']);
  return rows.length > 0 ? table([kind, 'description'], rows) : '';
}

/**
 * @param {Metrics} metrics
 * @returns the page, and the names in `INTERNAL` that are not metrics.
 */
export function metricsPage(metrics) {
  const internal = Object.values(INTERNAL).flat();
  // What `leaf.*` counts is what `transport.*` counts.
  const described = Object.keys(metrics).filter((name) => !name.startsWith('leaf.') && !internal.includes(name));
  const body = SECTIONS.flatMap((section) => {
    const own = described.filter((name) => SECTIONS.find(({ names }) => names.test(name)) === section);
    return [`## ${section.title}`, section.note, tableOf(metrics, own, 'gauge'), tableOf(metrics, own, 'counter')];
  });
  const internals = table(
    ['area', 'metrics'],
    Object.entries(INTERNAL).map(([area, names]) => [area, codes(names)]),
  );
  return {
    page: [INTRO, ...body, `## ${INTERNALS}`, INTERNALS_NOTE, internals].filter(Boolean).join('\n\n'),
    problems: internal
      .filter((name) => !(name in metrics))
      .map((name) => `${name} is no metric; remove it from INTERNAL`),
  };
}

/** The table that `isogossip/metrics` exports, without a build. */
export async function loadMetrics() {
  const entryPoints = [fileURLToPath(new URL('../../src/metrics.ts', import.meta.url))];
  const [bundle] = buildSync({ entryPoints, bundle: true, format: 'esm', write: false }).outputFiles;
  return (await import(`data:text/javascript,${encodeURIComponent(bundle?.text ?? '')}`)).metrics;
}
