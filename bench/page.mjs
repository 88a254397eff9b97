// Writes docs/performance.md and its pictures: `node bench/page.mjs [REPORT.json ...]`. The figures are those of figures.json, which reports
// of `npm run bench -- --json` and `npm run sim -- --experiment growth --json` renew.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { older, readFigures, renew, writeFigures } from './figures.mjs';
import { capacity } from './page-capacity.mjs';
import { comparison, number, paragraphs, significant, table, times } from './page-format.mjs';
import { bars } from './plots.mjs';
import { root } from './processes.mjs';
import { perMember } from './tables.mjs';

const read = (path) => JSON.parse(readFileSync(path, 'utf8'));
const figures = process.argv.slice(2).map(read).reduce(renew, readFigures());
const {
  taken,
  kinds,
  detect,
  broadcast,
  requests,
  idle,
  memory,
  codec,
  start,
  growth,
  scale,
  ring,
  servers,
  longLink,
  oneUser,
} = figures;
const own = 'isogossip';
const RATIO = 'isogossip ÷ library';

const percent = (value) => (value > 0.99995 ? '100 %' : `${number(value * 100, 2)} %`);
const draw = (name, alt, plot) => {
  writeFileSync(join(root, `docs/images/performance-${name}.svg`), bars(plot));
  return `![${alt}](images/performance-${name}.svg)`;
};
const sizes = (rows) => [...new Set(rows.map(({ members }) => members))];
const ours = (rows, row) =>
  rows.find((one) => one.kind === own && one.members === row.members && one.fault === row.fault);

function detection() {
  const seconds = (value, { capS }) => (value === undefined ? `> ${capS} s` : `${significant(value)} s`);
  const plots = sizes(detect).map((members) =>
    draw(`detect-${members}`, `Time until all members detect a failure, ${members} members`, {
      title: `Seconds until all members detect a failure, ${members} members (logarithmic)`,
      log: true,
      from: 0.005,
      rows: detect
        .filter((row) => row.members === members)
        .map((row) => ({
          label: `${row.kind}, ${row.fault}`,
          value: row.allS ?? row.capS,
          text: seconds(row.allS, row),
          own: row.kind === own,
          beyond: row.allS === undefined,
        })),
    }),
  );
  const rows = detect.map((row) => [
    row.kind,
    row.members,
    row.fault,
    seconds(row.firstS, row),
    seconds(row.allS, row),
    seconds(row.worstS, row),
    row.kind === own ? '' : times(ours(detect, row)?.allS, row.allS),
    row.wrong,
  ]);
  const head = [
    'library',
    'members',
    'fault',
    'first member detects',
    'all members detect',
    'worst round',
    RATIO,
    'false positives',
  ];
  const about = `The benchmark kills one member with SIGKILL (\`crash\`) or pauses it with SIGSTOP (\`freeze\`). The detection times are medians of ${detect[0].rounds} rounds. A false positive is a healthy member that was declared dead.`;
  return paragraphs(about, ...plots, table(head, rows), older(detect, figures));
}

function broadcasts() {
  const flooded = broadcast.filter((row) => row.flood);
  const best = (kind) => Math.max(...flooded.filter((row) => row.kind === kind).map(({ flood }) => flood.perSecond));
  const plot = draw('throughput', 'Broadcasts per second at the slowest of 3 members', {
    title: '100-byte broadcasts per second at the slowest receiver, 3 members (logarithmic)',
    log: true,
    from: 10,
    rows: flooded.map(({ kind, mode, flood }) => ({
      label: `${kind} ${mode}`.trim(),
      value: flood.perSecond,
      text: `${number(flood.perSecond)}${flood.share < 0.9995 ? ` (${percent(flood.share)} delivered)` : ''}`,
      own: kind === own,
    })),
  });
  const quiet = broadcast.map((row) => [
    `${row.kind} ${row.mode}`.trim(),
    row.members,
    percent(row.share),
    number(row.duplicates, 3),
    `${significant(row.p50Ms)} ms`,
    `${significant(row.p99Ms)} ms`,
    row.newP50Ms ? `${significant(row.newP50Ms)} ms` : '',
    ...(row.brisk ? [`${significant(row.brisk.p50Ms)} ms`, `${significant(row.brisk.p99Ms)} ms`] : ['', '']),
  ]);
  const loud = flooded.map(({ kind, mode, flood }) => [
    `${kind} ${mode}`.trim(),
    number(flood.perSecond),
    percent(flood.share),
    `${number(flood.p99Ms)} ms`,
    kind === own ? '' : times(best(own), flood.perSecond),
  ]);
  return paragraphs(
    'The latency benchmark sends 20 broadcasts of 100 bytes per second from one member. The "400/s" columns show latency at 400 broadcasts per second, sent in pairs every 5 ms. All rows of one library reuse the same processes, so later rows benefit from JIT warm-up. Clusters of 30 members warm up first, and "cold p50" is their median latency before that.',
    table(
      [
        'library',
        'members',
        'delivered',
        'duplicates per message',
        'p50',
        'p99',
        'cold p50',
        'p50 at 400/s',
        'p99 at 400/s',
      ],
      quiet,
    ),
    'In the throughput benchmark, one of 3 members broadcasts as fast as its library accepts messages. A throughput ratio above 1 means that isogossip is faster.',
    plot,
    table(['library', 'messages/s at the slowest receiver', 'delivered', 'p99', `best ${RATIO}`], loud),
    older(broadcast, figures),
  );
}

function asked() {
  const rows = requests.filter(({ atOnce }) => atOnce > 1).sort((a, b) => b.ratio - a.ratio);
  const one = ({ kind }) => requests.find((row) => row.atOnce === 1 && row.kind === kind);
  const body = rows.map((row) => [
    row.kind,
    `${significant(one(row).p50Ms)} ms`,
    number(one(row).perSecond),
    number(row.perSecond),
    `${significant(row.ratio)} ×`,
    `${significant(row.p50Ms)} ms`,
    `${number(row.cpuUs)} µs`,
  ]);
  const head = [
    'library',
    'sequential p50',
    'sequential requests/s',
    'concurrent requests/s',
    'library ÷ net',
    'concurrent p50',
    'CPU per request',
  ];
  const about =
    'The benchmark sends requests with three short fields between two processes, one at a time (sequential) or 64 at a time (concurrent). The `net` baseline uses only `node:net` and msgpack, and "library ÷ net" compares concurrent throughput in the same round. "CPU per request" covers both the sender and the receiver of concurrent requests.';
  return paragraphs(about, table(head, body), older(requests, figures));
}

function idleCost() {
  const largest = sizes(idle).at(-1);
  const title = `Bytes per second that an idle member sends, ${largest} members`;
  const plot = draw(`bytes-${largest}`, title, {
    title,
    rows: idle
      .filter((row) => row.members === largest)
      .map(({ kind, bytes }) => ({ label: kind, value: bytes, text: number(bytes), own: kind === own })),
  });
  const mega = (row) => row.rss / 2 ** 20;
  const rows = idle.map((row) => {
    const mine = row.kind === own ? undefined : ours(idle, row);
    const against = (name) => (mine ? times(mine[name], row[name]) : '');
    return [
      row.kind,
      row.members,
      number(row.packets, 2),
      number(row.bytes),
      against('bytes'),
      `${number(row.cpuMs, 2)} ms`,
      against('cpuMs'),
      `${number(mega(row))} MB`,
      against('rss'),
    ];
  });
  const head = ['library', 'members', 'packets/s', 'bytes/s', RATIO, 'CPU/s', RATIO, 'resident memory', RATIO];
  return paragraphs(
    'The figures are per member, for members without modules. Byte counts come from the kernel and include IP headers. CPU time and memory are taken in the first minutes, before Node has compiled the code that runs rarely.',
    plot,
    table(head, rows),
    older(idle, figures),
  );
}

function knownMembers() {
  const megabytes = (value) => `${number(value / 2 ** 20, 1)} MB`;
  const bytes = (value) => (value === undefined ? '' : `${number(value)} B`);
  const rows = perMember(memory).map(({ others, metadataBytes, heap, looked, rss, each }) => [
    number(others),
    bytes(metadataBytes),
    megabytes(heap),
    bytes(each?.heap),
    megabytes(rss),
    bytes(each?.rss),
    megabytes(looked),
    bytes(each?.looked),
  ]);
  const head = [
    'other members',
    'metadata',
    'heap',
    'per member',
    'resident memory',
    'per member',
    'heap after `members()`',
    'per member',
  ];
  const about =
    'The table shows the memory of one idle member without event listeners, after garbage collection. Each "per member" column is the extra memory per additional member, compared with the previous row. The figures for small clusters include one-time costs such as compiled code.';
  return paragraphs(about, table(head, rows), older(memory, figures));
}

function frames() {
  const rows = codec.map(({ codec, dialect, go, iso, peer, ratio }) => [
    `${dialect} ${codec}`,
    go,
    number(iso.encode),
    `${significant(ratio.encode)} ×`,
    number(iso.decode),
    `${significant(ratio.decode)} ×`,
    `${number(peer.encode)}, ${number(peer.decode)}`,
  ]);
  const head = [
    'isogossip format',
    'Go codec',
    'encode/s',
    'isogossip ÷ Go',
    'decode/s',
    'isogossip ÷ Go',
    'Go: encode/s, decode/s',
  ];
  const method =
    'The encoding benchmark encodes and decodes a six-field chat message, including its packet header, on one core. The `v1` rows use the wire format of the Go library, and the `native` rows use the format of isogossip. The `library msgpack` row is an upper bound: `@msgpack/msgpack` alone, without headers or validation. A ratio above 1 means that isogossip is faster than Go.';
  return paragraphs(method, table(head, rows), older(codec, figures));
}

function started() {
  const rows = start.map(({ kind, cpuMs, ms }) => [kind, `${number(cpuMs, 1)} ms`, `${number(ms, 1)} ms`]);
  const about =
    'Startup time runs from the first import in a new process until the member listens on UDP and TCP. The first baseline program imports an empty module, the second imports five empty files and opens two sockets, and the third imports only the msgpack library.';
  return paragraphs(about, table(['program', 'CPU', 'elapsed'], rows), older(start, figures));
}

/** Rows of figures, a column for each size of the cluster. */
function grown() {
  // A run that was ended before its time has no figures of what would have come.
  const each = (of, show) => growth.map((one) => (of(one) === undefined ? '–' : show(of(one))));
  const s = (ms) => `${significant(ms / 1000)} s`;
  const rows = ['rest', 'churn', 'partition', 'reunion'].flatMap((part) => [
    [
      `${part}: bytes/s`,
      ...each(
        (one) => one[part]?.bytes,
        (value) => number(value),
      ),
    ],
    [
      `${part}: packets/s`,
      ...each(
        (one) => one[part]?.packets,
        (value) => number(value, 1),
      ),
    ],
    [
      `${part}: CPU/s`,
      ...each(
        (one) => one[part]?.cpuMs,
        (value) => `${number(value, 2)} ms`,
      ),
    ],
  ]);
  rows.push(
    [
      'heap per member',
      ...each(
        (one) => one.heapBytes,
        (value) => `${number(value / 1024)} kB`,
      ),
    ],
    ['longest time until all members detect a crash', ...each((one) => one.deathMs, s)],
    ['broadcasts delivered', ...each((one) => one.delivered, percent)],
    ['time to recover after the partition', ...each((one) => one.wholeMs, s)],
  );
  const about = `The scale benchmark simulates four phases: \`rest\`, \`churn\`, \`partition\` and \`reunion\`. ${growth[0].schedule} Bytes, packets and CPU time are per member and per second. CPU time includes the simulated network, and heap includes memory that the simulated members share.`;
  const head = ['members', ...growth.map(({ members }) => number(members))];
  return paragraphs(about, table(head, rows), older(growth, figures));
}

function larger() {
  const unit = (what) => what.split(', ').at(-1);
  const rows = scale.map(({ of, what, usual, large, ratio }) => [
    `${of}: ${what.slice(0, what.lastIndexOf(', '))}`,
    number(usual.size),
    `${significant(usual.value)} ${unit(what)}`,
    number(large.size),
    `${significant(large.value)} ${unit(what)}`,
    `${significant(ratio)} ×`,
  ]);
  const about =
    'The next table shows how CPU time and heap grow when a data structure becomes ten times larger. A "growth" of 10 × means that the cost is linear in the number of entries, and 1 × that it is constant.';
  return paragraphs(
    about,
    table(['measurement', 'entries', 'cost', 'entries × 10', 'cost', 'growth'], rows),
    older(scale, figures),
  );
}

function owners() {
  const rows = ring.map(({ members, what, oursUs, hashringUs }) => [
    number(members),
    what,
    `${significant(oursUs)} µs`,
    `${significant(hashringUs)} µs`,
  ]);
  return paragraphs(
    'The table shows the CPU time of one operation of a [ring](guide/ring.md), and of the npm package `hashring` with its default options.',
    table(['members', 'operation', own, 'hashring'], rows),
    older(ring, figures),
  );
}

function isolation() {
  const verdict =
    ' Such a user delays the others, but they lose nothing. The longest delays come when all 256 connections of the previous row break at once, because what they had buffered is then parsed in one turn of the event loop.';
  const about = `One user loads a gateway from 256 connections, at the default limits. The gateway has a heap of 256 MB. ${number(oneUser[0].others)} other users send 200 chat messages per second in rooms of ten. The times are theirs, from \`publish()\` to each handler.${verdict}`;
  const body = oneUser.map(({ load, gaps, lost, p99Ms, heapMb, rssMb }) => [
    load,
    number(gaps),
    number(lost),
    `${number(p99Ms)} ms`,
    `${number(heapMb)} MB`,
    `${number(rssMb)} MB`,
  ]);
  const head = ['the user does', 'gaps', 'lost', 'p99', 'peak heap', 'peak RSS'];
  return paragraphs(about, table(head, body), older(oneUser, figures));
}

const compared = (about, rows) => paragraphs(about, comparison(rows), older(rows, figures));
const brokers = () =>
  compared(
    'The table shows the CPU time per message of 100 bytes, summed over all processes, including the broker. isogossip encrypts with AES-GCM, and the brokers use TLS.',
    servers,
  );
const throughput = () =>
  compared(
    'One member sends messages of 16 kB as fast as its awaited calls allow, over a link of 100 Mbit/s with 100 ms of round trip. Packets are lost at random in both directions. In this table a higher ratio is better.',
    longLink,
  );

/** A section is left out if its part has no figures. */
const section = (title, rows, write) => rows?.length > 0 && `## ${title}\n\n${write()}`;
const versions = kinds.map(({ name, version }) => `${name} ${version}`).join(', ');
const page = paragraphs(
  '# Performance',
  capacity(figures, draw),
  '## How the figures are taken',
  `\`npm run bench -- --save\` runs the benchmarks and generates this page. [bench/README.md](../bench/README.md) describes each benchmark.

- Date and host: ${taken}. On a virtual machine, times and their ratios can differ by half between runs. Byte counts are stable.
- Versions: ${versions}. "gossip" is the Go library github.com/paularlott/gossip.`,
  `The following benchmarks run every library with its default options and one process per member. For time, traffic and memory, an "${RATIO}" ratio below 1 means that isogossip needs less than the other library.`,
  section('Failure detection', detect, detection),
  section('Broadcasts', broadcast, broadcasts),
  section('Requests', requests, asked),
  section('Beside Redis and NATS', servers, brokers),
  section('Throughput on a long link', longLink, throughput),
  section('One user against the others', oneUser, isolation),
  section('Idle cost', idle, idleCost),
  section('Memory per known member', memory, knownMembers),
  section('Scale', growth ?? scale, () => paragraphs(growth && grown(), scale && larger())),
  section('Ring', ring, owners),
  section('Encoding speed', codec, frames),
  section('Startup time', start, started),
);
writeFileSync(join(root, 'docs/performance.md'), `${page}\n`);
writeFigures(figures);
