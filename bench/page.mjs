// Writes docs/performance.md: `node bench/page.mjs [REPORT.json ...]`. The figures are those of figures.json, which reports
// of `npm run bench -- --json` and `npm run sim -- --experiment growth --json` renew.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { older, readFigures, renew, writeFigures } from './figures.mjs';
import { capacity } from './page-capacity.mjs';
import { distinct, number, paragraphs, section, significant, table } from './page-format.mjs';
import { root } from './processes.mjs';

const read = (path) => JSON.parse(readFileSync(path, 'utf8'));
const figures = process.argv.slice(2).map(read).reduce(renew, readFigures());
const OWN = 'isogossip';

const bold = (text, isBetter) => (isBetter ? `**${text}**` : text);
const percent = (share) => number(100 * share, share > 0.9995 ? 0 : 1);

/**
 * A table with a column for each library.
 * @param lines - `[label, rows, value, { show, isHigherBetter }]`. `value` reads a row, and `show` gets it and the row.
 */
function byLibrary(lines) {
  const kinds = distinct([OWN, ...lines.flatMap(([, rows]) => rows.map(({ kind }) => kind))]);
  const body = lines.map(([label, rows, value, { show = significant, isHigherBetter = false } = {}]) => {
    const ours = value(rows.find(({ kind }) => kind === OWN));
    const cell = (name) => {
      const row = rows.find(({ kind }) => kind === name);
      return row ? bold(show(value(row), row), isHigherBetter ? value(row) > ours : value(row) < ours) : '–';
    };
    return [label, ...kinds.map(cell)];
  });
  return table(['', ...kinds], body);
}

const ofSize = (rows, size) => rows.filter(({ members }) => members === size);
const sizes = (rows) => distinct(rows.map(({ members }) => members));

function detection(rows) {
  const show = (seconds, { capS }) => (seconds === undefined ? `>${capS}` : significant(seconds));
  const lines = sizes(rows).flatMap((size) =>
    Object.entries({ crash: 'killed', freeze: 'paused' }).map(([fault, label]) => [
      `${size} members, ${label}`,
      ofSize(rows, size).filter((row) => row.fault === fault),
      ({ allS }) => allS,
      { show },
    ]),
  );
  const wrong = rows.reduce((sum, row) => sum + row.wrong, 0);
  return paragraphs(
    `The table gives the seconds until all members detect a failed one, as medians of ${rows[0].rounds} rounds. ${wrong || 'No'} healthy members were declared dead.`,
    byLibrary(lines),
  );
}

function broadcasts(all) {
  const rows = all.filter(({ mode }) => mode !== 'reliable');
  const largest = sizes(rows).at(-1);
  const flooded = rows.filter(({ flood }) => flood);
  const share = { show: percent, isHigherBetter: true };
  return paragraphs(
    'One member sends 20 best-effort broadcasts of 100 bytes per second. In a flood, one of three sends as fast as its library accepts them.',
    byLibrary([
      ...sizes(rows).map((size) => [`${size} members: p50, ms`, ofSize(rows, size), ({ p50Ms }) => p50Ms]),
      [`${largest} members: delivered, %`, ofSize(rows, largest), (row) => row.share, share],
      [
        'flood: messages/s',
        flooded,
        ({ flood }) => flood.perSecond,
        { show: (rate) => number(rate), isHigherBetter: true },
      ],
      ['flood: delivered, %', flooded, ({ flood }) => flood.share, share],
    ]),
  );
}

function idleCost(rows) {
  const [smallest, largest] = [sizes(rows)[0], sizes(rows).at(-1)];
  return paragraphs(
    'The figures are per member without modules, in its first minutes. Bytes include IP headers.',
    byLibrary([
      ...[smallest, largest].map((size) => [`${size} members: bytes/s`, ofSize(rows, size), ({ bytes }) => bytes]),
      [`${smallest} members: CPU, ms/s`, ofSize(rows, smallest), ({ cpuMs }) => cpuMs],
      [`${smallest} members: memory, MB`, ofSize(rows, smallest), ({ rss }) => rss / 2 ** 20],
    ]),
  );
}

function requests(rows) {
  const [single, many] = [rows.filter(({ atOnce }) => atOnce === 1), rows.filter(({ atOnce }) => atOnce > 1)];
  return paragraphs(
    'One process echoes three short fields to another. `net` is only `node:net` with msgpack.',
    byLibrary([
      ['one at a time: p50, ms', single, ({ p50Ms }) => p50Ms],
      [`${many[0].atOnce} at once: requests/s`, many, ({ perSecond }) => perSecond, { isHigherBetter: true }],
    ]),
  );
}

function brokers(rows) {
  const body = rows.map(({ what, ours, theirs, peer }) => [
    what,
    significant(ours),
    `${peer.split(' ')[0]}: ${bold(significant(theirs), theirs < ours)}`,
  ]);
  return paragraphs(
    'The table gives the µs of CPU time for 100 bytes between servers, including the broker. isogossip encrypts with AES-GCM, and the brokers use TLS.',
    table(['message', OWN, 'broker'], body),
  );
}

function longLink(rows) {
  const lossOf = ({ what }) => what.split(', ')[1];
  const body = distinct(rows.map(lossOf)).map((loss) => {
    const some = rows.filter((row) => lossOf(row) === loss);
    const [{ theirs }] = some;
    return [
      loss,
      ...some.map(({ ours }) => number(ours)),
      bold(
        number(theirs),
        some.every(({ ours }) => theirs > ours),
      ),
    ];
  });
  return paragraphs(
    'The table gives the kB/s of 16 kB messages, over 100 Mbit/s with 100 ms of round trip.',
    table(['link', ...distinct(rows.map(({ what }) => `\`${what.split(', ')[0]}\``)), rows[0].peer], body),
  );
}

function streams(rows) {
  const tokens = rows.at(-1);
  const body = rows
    .slice(0, -1)
    .map(({ what, ours, theirs }) => [what, number(ours), number(theirs), number(ours / theirs, 2)]);
  return paragraphs(
    'The table gives the kB/s of 16 kB chunks between two members.',
    table(['link', 'stream', '`send()`', 'ratio'], body),
    `At one gateway on one core, the ${tokens.what} is ${number(tokens.ours)} ms. The gateway uses ${number(tokens.cores[0], 2)} cores, and the one process with all clients ${number(tokens.cores[1], 2)}, so the figure includes their waiting for each other.`,
  );
}

function oneUser(rows) {
  const [quiet, ...loaded] = rows;
  const most = (key) => number(Math.max(...loaded.map((row) => row[key])));
  const total = (key) => number(rows.reduce((sum, row) => sum + row[key], 0));
  return `One user loads a gateway from 256 connections at the default limits, in ${loaded.length} ways, while ${number(quiet.others)} others chat. Their p99 latency rises from ${number(quiet.p99Ms)} ms to at most ${most('p99Ms')} ms, with ${total('lost')} lost messages and ${total('gaps')} gaps. The heap peaks at ${most('heapMb')} MB.`;
}

function growth(rows) {
  const line = (label, of, show = significant) => [
    label,
    ...rows.map((row) => (of(row) === undefined ? '–' : show(of(row)))),
  ];
  return paragraphs(
    'Large clusters run in the simulator. During churn, one member fails every 2 s. Bytes are per member.',
    table(
      ['members', ...rows.map(({ members }) => number(members))],
      [
        line('idle: bytes/s', (row) => row.rest?.bytes),
        line('churn: bytes/s', (row) => row.churn?.bytes),
        line('longest time to detect a crash, ms', (row) => row.deathMs),
        line('recovery from a partition, ms', (row) => row.wholeMs),
      ],
    ),
  );
}

function largeTables(rows) {
  const cost = ({ what, large }) => what.replace(/, (\S+)$/, (_, unit) => ` ${significant(large.value)} ${unit}`);
  const body = distinct(rows.map(({ of }) => of)).map((name) => {
    const some = rows.filter(({ of }) => of === name);
    return `- ${name}, ${number(some[0].large.size)} entries: ${some.map(cost).join('; ')}.`;
  });
  return paragraphs('Large data structures take this much heap and CPU time:', body.join('\n'));
}

/** Only our own rows can be outdated by a change of our code. */
const ours = (rows) => rows.filter(({ kind = OWN }) => kind.startsWith(OWN));
const dated = (write) => (rows) => paragraphs(write(rows), older(ours(rows), figures));
const versions = figures.kinds.filter(({ name }) => name !== OWN).map(({ name, version }) => `${name} ${version}`);
const page = paragraphs(
  '# Performance',
  'A **bold** figure marks where isogossip loses to another system.',
  capacity(figures),
  section('Failure detection', figures.detect, dated(detection)),
  section('Broadcasts', figures.broadcast, dated(broadcasts)),
  section('Idle members', figures.idle, dated(idleCost)),
  section('Requests', figures.requests, dated(requests)),
  section('Beside Redis and NATS', figures.servers, dated(brokers)),
  section('A long link', figures.longLink, dated(longLink)),
  section('Streamed responses', figures.streams, dated(streams)),
  section('One user against the others', figures.oneUser, dated(oneUser)),
  section('Scale', figures.growth, () =>
    paragraphs(
      growth(figures.growth),
      largeTables(figures.scale),
      older([...figures.growth, ...figures.scale], figures),
    ),
  ),
  '## How the figures are taken',
  `\`npm run bench -- --save\` generates this page. [bench/README.md](../bench/README.md) describes each method, and \`bench/figures.json\` has further figures. The latest run was on ${figures.taken}. On a virtual machine, times can differ by half between runs.`,
  `All libraries use their default options. "gossip" is the Go library github.com/paularlott/gossip. Versions: ${versions.join(', ')}.`,
);
writeFileSync(join(root, 'docs/performance.md'), `${page}\n`);
writeFigures(figures);
