// The second half of docs/performance.md: membership, and messages between members.
import { distinct, number, paragraphs, section, significant, table } from './page-format.mjs';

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
const sizes = (rows) => distinct(rows.map(({ members }) => members)).sort((a, b) => a - b);

const FAULTS = { crash: 'killed', freeze: 'paused' };
const showSeconds = (seconds, { capS }) => (seconds === undefined ? `>${capS}` : significant(seconds));

function detection(rows) {
  const lines = sizes(rows).flatMap((size) =>
    Object.entries(FAULTS).map(([fault, label]) => [
      `${size} members, ${label}`,
      ofSize(rows, size).filter((row) => row.fault === fault),
      ({ allS }) => allS,
      { show: showSeconds },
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
    'The figures are per member without modules or encryption, in its first minutes. Bytes include IP headers.',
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
        some.some(({ ours }) => theirs > ours),
      ),
    ];
  });
  return paragraphs(
    'The table gives the kB/s of 16 kB messages, over 100 Mbit/s with 100 ms of round trip. TCP is bold if it beats any of the three calls.',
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

export function largeTables(rows) {
  const cost = ({ what, large }) => what.replace(/, (\S+)$/, (_, unit) => ` ${significant(large.value)} ${unit}`);
  const body = distinct(rows.map(({ of }) => of)).map((name) => {
    const some = rows.filter(({ of }) => of === name);
    return `- ${name}, ${number(some[0].large.size)} entries: ${some.map(cost).join('; ')}.`;
  });
  return paragraphs('Large data structures take this much heap and CPU time:', body.join('\n'));
}

/** The README's table of the main figures. */
export function membersSummary(figures) {
  const { detect = [], idle = [], broadcast = [] } = figures;
  const ours = (rows) => rows.filter(({ kind }) => kind === OWN);
  const largest = (rows) => ofSize(ours(rows), sizes(rows).at(-1));
  return table(
    ['measurement', 'result'],
    [
      ...largest(detect).map((row) => [
        `Time until all of ${row.members} members detect a ${FAULTS[row.fault]} process`,
        `${showSeconds(row.allS, row)} s`,
      ]),
      ...largest(idle).map(({ bytes }) => [
        'Traffic that an idle member sends',
        `${significant(bytes)} bytes per second`,
      ]),
      ...ours(broadcast)
        .filter(({ flood, mode }) => flood && mode !== 'reliable')
        .map(({ flood }) => [
          'Maximum broadcast rate in a cluster of three',
          `${number(flood.perSecond)} messages per second`,
        ]),
    ],
  );
}

/** @returns the sections that have figures. */
export function members(figures) {
  return paragraphs(
    section('Failure detection', figures.detect, detection),
    section('Broadcasts', figures.broadcast, broadcasts),
    section('Idle members', figures.idle, idleCost),
    section('Requests', figures.requests, requests),
    section('Beside Redis and NATS', figures.servers, brokers),
    section('A long link', figures.longLink, longLink),
    section('Streamed responses', figures.streams, streams),
    section('One user against the others', figures.oneUser, oneUser),
    section('Scale', figures.growth, growth),
  );
}
