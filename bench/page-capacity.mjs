// The first half of docs/performance.md: how many servers a load needs, what a message costs, and the relay.
import { older } from './figures.mjs';
import { distinct, flagged, marked, number, paragraphs, ratio, section, significant, table } from './page-format.mjs';

const PARTS = ['chat', 'chat8', 'cursors', 'presence', 'runtimes', 'functions', 'largeRoom', 'quiet', 'locks'];
const PEERS = ['Socket.IO', 'NATS', 'Centrifuge'];
/** By the `sizes` of a row. */
const SIZES = {
  chat: { load: 'chat', servers: 2 },
  chat8: { load: 'chat', servers: 8 },
  routed: { load: 'chat, routed', servers: 8 },
  cursors: { load: 'live cursors', servers: 2 },
};
/** The share of the highest rate to plan for. */
const HEADROOM = 0.5;

const loadOf = ({ what }) => what.split(': ')[0];
const groups = (rows) => distinct(rows.map(({ what }) => what)).map((what) => rows.filter((row) => row.what === what));
const notes = (rows, figures) => paragraphs(flagged(rows), older(rows, figures));

/** Makes `text` bold if the other system is better. Comparisons of isogossip with itself do not count. */
function boldIfLost(text, { ours, theirs, isHigherBetter, isBaseline }) {
  const isWorse = Number((isHigherBetter ? theirs / ours : ours / theirs).toFixed(2)) > 1;
  return isWorse && !isBaseline ? `**${text}**` : text;
}

function sizing(rows) {
  const body = groups(rows).map(([{ sizes, ours }]) => {
    const { load, servers } = SIZES[sizes];
    return [load, number(Number((ours * servers * HEADROOM).toPrecision(2))), servers];
  });
  return paragraphs(
    table(['load', 'published messages per second', 'servers, one core each'], body),
    'These are estimates for Node. They multiply the [highest rate](#highest-rate) on one shared core by the number of servers, and leave half spare. Your own handlers and TLS to browsers come on top.',
    'In chat, each message of 100 bytes goes to a room of ten and is confirmed. Live cursors are rooms of 20 in which everyone sends 30 messages per second. A message costs time on every server that has a subscriber, so more servers help most when a load balancer sends all clients of a room to one of them ("routed").',
  );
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
    'The table gives the published messages per second up to which the median latency stays below 25 ms. All servers of a system, two unless a row says otherwise, share one core with their broker. Socket.IO and Centrifuge use Redis. Only isogossip encrypts between servers and replays missed messages, and NATS does not validate them. The adapter rows run a Socket.IO application on our adapter.',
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
    'An isogossip server sends each message to every other server with subscribers, and tracks its acknowledgement. Socket.IO writes it to Redis once.',
  );
}

function others(rows) {
  const body = groups(rows).map((group) => {
    const [{ what, unit, ours }] = group;
    const amount = (value) => (unit === 'functions' ? number(value) : `${significant(value)} ${unit}`);
    return [
      marked(what, group),
      amount(ours),
      group.map((row) => `${row.peer}: ${boldIfLost(amount(row.theirs), row)}`).join(', '),
    ];
  });
  const method =
    'The number of distinct JavaScript functions that a message runs predicts its CPU time at low rates, and does not depend on the machine.';
  return paragraphs(
    rows.some(({ unit }) => unit === 'functions') && method,
    table(['measurement', 'isogossip', 'other'], body),
    rows.some(({ what }) => what.includes('idle clients')) &&
      'Gateways ping idle clients more often than Socket.IO, to notice a dead connection sooner.',
  );
}

function relayed(rows, figures) {
  const body = rows.map((row, i) => {
    // Socket.IO is compared with isogossip on the same database.
    const own = rows.find(({ what }) => what === row.what.replace('Socket.IO', 'isogossip')) ?? row;
    const cell = (key, text = number(row[key])) =>
      boldIfLost(text, { ours: own[key], theirs: row[key], isHigherBetter: key === 'highestRate' });
    return [
      marked(row.what, [row]),
      cell('serversUs'),
      cell('databaseUs'),
      i === 0 ? '1' : cell('ratio', ratio(row.ratio, row.interval)),
      number(row.cores, 2),
      cell('p50Ms', number(row.p50Ms, 1)),
      cell('highestRate'),
    ];
  });
  return paragraphs(
    `With a backend and no address of their own, servers send their frames through the database. This is chat on two servers, in a run of its own. CPU time per message and median latency are taken at ${rows[0].rate} messages per second. The database shares the servers' core, so a real network adds two hops.`,
    table(['system', 'servers, µs', 'database, µs', 'sum ÷ direct', 'cores', 'p50, ms', 'highest rate'], body),
    notes(rows, figures),
  );
}

function idleCommands(rows, figures) {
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
    older(rows, figures),
  );
}

/** @returns the sections that have figures. */
export function capacity(figures) {
  const { relay = [], backendIdle = [] } = figures;
  const rows = PARTS.flatMap((part) => figures[part] ?? []);
  const [highest, times] = ['messages/s', 'µs'].map((unit) => rows.filter((row) => row.unit === unit));
  const rest = rows.filter((row) => !highest.includes(row) && !times.includes(row));
  const withNotes = (write) => (some) => paragraphs(write(some), notes(some, figures));
  const sized = rows.filter(({ sizes }) => sizes);
  return paragraphs(
    section('How many servers', sized, (some) => paragraphs(sizing(some), older(some, figures))),
    section('Highest rate', highest, withNotes(rates)),
    section('CPU per message', times, withNotes(cpu)),
    section('Other costs', rest, withNotes(others)),
    section('Relay', [...relay, ...backendIdle], () =>
      paragraphs(
        relay.length > 0 && relayed(relay, figures),
        backendIdle.length > 0 && idleCommands(backendIdle, figures),
      ),
    ),
  );
}
