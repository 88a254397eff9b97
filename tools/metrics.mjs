/** `node tools/metrics.mjs` writes `docs/metrics.md` from the table in `src/cluster/metrics.ts`. A test compares both. */
import { writeFileSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';

const INTRO = `# Metrics

\`cluster.stats()\` returns the numbers on this page. Counters start at 0 and only increase, while gauges are current values. A *leaf* is a member
that connects through a gateway, such as a browser tab. A *Go member* runs the Go gossip library.

A member drops invalid input, counts each kind separately, and logs the first occurrence of each kind. Transport counters are named \`transport.NAME\`,
and a gateway has the same counters for its connections to leaf members, named \`leaf.NAME\`.

Metrics that start with \`store.\`, \`quorum.\`, \`locks.\`, \`group.\` or \`goElection.\` are sums over all instances of that module at this member. Elections and
locks are built on quorums, so the \`quorum.*\` metrics include their activity. Each store, quorum or other module instance has a \`stats()\` method that returns its own numbers, without the prefix.

\`isogossip/metrics\` exports the kind, unit and description of every metric. This example registers all metrics with \`prom-client\`:

\`\`\`js
import client from 'prom-client';
import { metrics } from 'isogossip/metrics';

for (const [name, { kind, help }] of Object.entries(metrics)) {
  const snake = name.replace('.', '_').replace(/[A-Z]/g, (letter) => \`_\${letter.toLowerCase()}\`);
  if (kind === 'gauge') new client.Gauge({ name: \`isogossip_\${snake}\`, help, collect() { this.set(cluster.stats()[name]); } });
  else new client.Counter({ name: \`isogossip_\${snake}_total\`, help, collect() { this.reset(); this.inc(cluster.stats()[name]); } });
}
\`\`\`
`;

/** The page, as text. */
export function page(metrics) {
  const table = (title, rows) => [
    '',
    `## ${title}`,
    '',
    '| name | unit | description |',
    '|---|---|---|',
    ...rows.map(([name, { unit, help }]) => `| \`${name}\` | ${unit.replace(/[{}]/g, '')} | ${help} |`),
  ];
  // What `leaf.*` counts is what `transport.*` counts.
  const rows = Object.entries(metrics).filter(([name]) => !name.startsWith('leaf.'));
  const of = (kind) => rows.filter(([, metric]) => metric.kind === kind);
  return [INTRO.trimEnd(), ...table('Gauges', of('gauge')), ...table('Counters', of('counter')), ''].join('\n');
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const entryPoints = [fileURLToPath(new URL('../src/metrics.ts', import.meta.url))];
  const [{ text: code }] = buildSync({ entryPoints, bundle: true, format: 'esm', write: false }).outputFiles;
  const { metrics } = await import(`data:text/javascript,${encodeURIComponent(code)}`);
  writeFileSync(new URL('../docs/metrics.md', import.meta.url), page(metrics));
}
