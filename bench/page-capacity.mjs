// Channels in docs/performance.md: what one core carries, what a message costs, and the relay.
import {
  distinct,
  flagged,
  list,
  marked,
  number,
  paragraphs,
  ratio,
  section,
  significant,
  table,
} from './page-format.mjs';

const PARTS = ['chat', 'cursors', 'presence', 'runtimes', 'largeRoom', 'quiet', 'locks'];
const PEERS = ['Socket.IO', 'NATS', 'Centrifuge'];

const loadOf = ({ what }) => what.split(': ')[0];
const groups = (rows) => distinct(rows.map(({ what }) => what)).map((what) => rows.filter((row) => row.what === what));

/** Makes `text` bold if the other system is better. Comparisons of isogossip with itself do not count. */
function boldIfLost(text, { ours, theirs, isHigherBetter, isBaseline }) {
  const isWorse = Number((isHigherBetter ? theirs / ours : ours / theirs).toFixed(2)) > 1;
  return isWorse && !isBaseline ? `**${text}**` : text;
}

function rates(rows) {
  const body = groups(rows).map((group) => {
    const cell = (name) => {
      const row = group.find(({ peer }) => peer === name);
      return row ? boldIfLost(number(row.theirs), row) : '–';
    };
    return [marked(loadOf(group[0]), group), number(group[0].ours), ...PEERS.map(cell)];
  });
  return paragraphs(
    'In the message loads of this section and the next three, two real servers and their broker share a single core, so compare these rates only with each other. Each is one search for the published messages per second up to which the median latency stays below 25 ms, and runs on this machine have differed by up to a factor of five, which can change the order of the systems. Live cursors are rooms of 20 in which everyone sends 30 messages per second. Socket.IO, with its classic adapter, and Centrifuge use Redis. Only isogossip encrypts between servers and replays missed messages, and NATS does not validate them. The adapter rows run a Socket.IO application on our adapter.',
    table(['load', 'isogossip', ...PEERS], body),
  );
}

function cpu(rows) {
  const body = groups(rows).flatMap((group) =>
    group.map((row, i) => [
      ...(i === 0 ? [marked(loadOf(row), group), number(row.ours)] : ['', '']),
      row.peer,
      boldIfLost(ratio(row.ours / row.theirs, row.interval), row),
      row.cores?.map((used) => number(used, 2)).join('/') ?? '–',
    ]),
  );
  const method = rows.some(({ interval }) => interval)
    ? ' The systems run at once and take short turns in random order. Brackets hold the 95 % interval over those turns, but two instances of one build have differed by 17 %.'
    : '';
  return paragraphs(
    `CPU time is the sum over all servers and the broker, at the rate that the row names.${method} Above 0.6 cores, queues batch the work, and ratios tend toward 1.`,
    table(['load', 'isogossip, µs', 'compared with', 'isogossip ÷ other', 'cores, ours/theirs'], body),
  );
}

/** A table of measurements with different units. */
export function comparisons(rows) {
  const body = groups(rows).map((group) => {
    const [{ what, unit, ours }] = group;
    const amount = (value) => (unit === 'functions' ? number(value) : `${significant(value)} ${unit}`);
    return [
      marked(what, group),
      amount(ours),
      group.map((row) => `${row.peer}: ${boldIfLost(amount(row.theirs), row)}`).join(', '),
    ];
  });
  return paragraphs(
    table(['measurement', 'isogossip', 'other'], body),
    rows.some(({ what }) => what.includes('idle clients')) &&
      'Gateways ping idle clients more often than Socket.IO, to notice a dead connection sooner.',
  );
}

function relayed(rows) {
  return paragraphs(
    "With a backend and no address of their own, servers send their frames through the database. The table compares that with Socket.IO's adapter for the same database, in the same run as the chat above. A real network adds two hops. The highest rates are single searches, and Socket.IO won both in another run of the same code.",
    comparisons(rows),
    flagged(rows),
  );
}

function idleCommands(rows) {
  const setup = ({ replicas, isDirect }) => `${replicas}, ${isDirect ? 'direct' : 'relayed'}`;
  const column = ({ database, hasJobs }) => (hasJobs ? `${database}, jobs` : database);
  const columns = distinct(rows.map(column));
  const cell = (line, name) => number(rows.find((row) => setup(row) === line && column(row) === name).perSecond, 1);
  return paragraphs(
    'Each idle replica sends this many commands per second, counted at the driver. The jobs are one `cron` and one `whileLeader`.',
    table(
      ['replicas', ...columns],
      distinct(rows.map(setup)).map((line) => [line, ...columns.map((name) => cell(line, name))]),
    ),
  );
}

/** The README's comparison of CPU time. */
export function chatSummary(rows) {
  const times = rows.filter(({ what, unit }) => what.startsWith('chat, ') && unit === 'µs');
  const ratios = times.map(({ ours, theirs, peer }) => `${significant(ours / theirs)} times that of ${peer}`);
  return times.length > 0 && `At a low rate on two servers, the CPU time of a chat message is ${list(ratios)}.`;
}

/** @returns the sections that have figures. */
export function capacity(figures) {
  const { backendIdle = [] } = figures;
  const all = PARTS.flatMap((part) => figures[part] ?? []);
  const [relay, rows] = [all.filter(({ isRelay }) => isRelay), all.filter(({ isRelay }) => !isRelay)];
  const [highest, times] = ['messages/s', 'µs'].map((unit) => rows.filter((row) => row.unit === unit));
  const rest = rows.filter((row) => !highest.includes(row) && !times.includes(row));
  const withNotes = (write) => (some) => paragraphs(write(some), flagged(some));
  return paragraphs(
    section('Highest rate', highest, withNotes(rates)),
    section('CPU per message', times, withNotes(cpu)),
    section('Other costs', rest, withNotes(comparisons)),
    section('Relay', [...relay, ...backendIdle], () =>
      paragraphs(relay.length > 0 && relayed(relay), backendIdle.length > 0 && idleCommands(backendIdle)),
    ),
  );
}
