/** The page of metrics, from the table in `src/cluster/metrics.ts`. */
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';

const INTRO = `# Metrics

\`cluster.stats()\` returns the numbers on this page. Counters start at 0 and only increase, while gauges are current values.

Each kind of invalid network input has its own counter. Each
\`transport.NAME\` counter has a \`leaf.NAME\` counterpart, which counts the same events on a gateway's connections to browser tabs and other leaves.

The metrics of modules start with \`channels.\`, \`goElection.\`, \`group.\`, \`locks.\`, \`quorum.\`, \`ring.\`, \`schedule.\`, \`store.\` or \`streams.\`. They
are totals for the local member: \`store.*\` adds up all of its open stores, and \`quorum.*\` includes elections and locks. A store, group, ring,
quorum or set of locks has its own numbers in its \`stats()\` method, without the prefix.

\`isogossip/metrics\` exports the kind, unit and description of every metric. [Monitoring](../operate/monitoring.md#metrics-with-prometheus) serves them to Prometheus, and has alerts.
`;

/** The page, as text. */
export function metricsPage(metrics) {
  const table = (title, rows) => [
    '',
    `## ${title}`,
    '',
    '| name | description |',
    '|---|---|',
    // Several modules have a counter with the same meaning.
    ...[...new Set(rows.map(([, { help }]) => help))].map((text) => {
      const names = rows.filter(([, { help }]) => help === text).map(([name]) => `\`${name}\``);
      return `| ${names.join(', ')} | ${text} |`;
    }),
  ];
  // What `leaf.*` counts is what `transport.*` counts.
  const rows = Object.entries(metrics).filter(([name]) => !name.startsWith('leaf.'));
  const of = (kind) => rows.filter(([, metric]) => metric.kind === kind);
  return [INTRO.trimEnd(), ...table('Gauges', of('gauge')), ...table('Counters', of('counter'))].join('\n');
}

/** The table that `isogossip/metrics` exports, without a build. */
export async function loadMetrics() {
  const entryPoints = [fileURLToPath(new URL('../../src/metrics.ts', import.meta.url))];
  const [{ text: code }] = buildSync({ entryPoints, bundle: true, format: 'esm', write: false }).outputFiles;
  return (await import(`data:text/javascript,${encodeURIComponent(code)}`)).metrics;
}
