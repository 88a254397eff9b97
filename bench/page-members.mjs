// Membership, and messages between members, in docs/performance.md.
import { distinct, list, number, paragraphs, range, section, significant, table } from './page-format.mjs';
import { largePayloads } from './page-large.mjs';
import { ratioTable } from './page-ratios.mjs';
import { agree } from './ratios.mjs';
import { median } from './statistics.mjs';

const OWN = 'isogossip';

const bold = (text, isBetter) => (isBetter ? `**${text}**` : text);
const percent = (share) => number(100 * share, share > 0.9995 ? 0 : 1);

/**
 * A table with a column for each library, whose cells cover all runs. Lower is better.
 * @param lines - `[label, rows, value, show?]`, where `value` reads a row.
 */
function byLibrary(lines) {
  const kinds = distinct([OWN, ...lines.flatMap(([, rows]) => rows.map(({ kind }) => kind))]);
  const body = lines.map(([label, rows, value, show]) => {
    const of = (name) => rows.filter(({ kind }) => kind === name).map(value);
    const cell = (values) => (values.length > 0 ? bold(range(values, show), median(values) < median(of(OWN))) : '–');
    return [label, ...kinds.map(of).map(cell)];
  });
  return table(['', ...kinds], body);
}

const ofSize = (rows, size) => rows.filter(({ members }) => members === size);
const sizes = (rows) => distinct(rows.map(({ members }) => members)).sort((a, b) => a - b);

/** The README has this too. */
export function detection(rows, kinds = []) {
  const version = kinds.find(({ name }) => name === 'gossip')?.version;
  const lines = sizes(rows).flatMap((size) =>
    distinct(rows.map(({ fault }) => fault)).map((fault) => [
      `${size} members, one ${fault}`,
      ofSize(rows, size).filter((row) => row.fault === fault),
      ({ allS }) => allS ?? Infinity,
      (seconds) => (seconds === Infinity ? `over ${rows[0].capS}` : significant(seconds)),
    ]),
  );
  const mistaken = distinct(rows.filter(({ wrong }) => wrong > 0).map(({ kind }) => kind));
  return paragraphs(
    `The table gives the seconds until all members detect a failed process, and bold is faster than isogossip. "gossip" is the Go library github.com/paularlott/gossip${version ? ` v${version}` : ''}, and memberlist is HashiCorp's. ${list(mistaken) || 'No library'} ended with a healthy member marked dead.`,
    byLibrary(lines),
  );
}

function broadcasts(rows) {
  const large = rows.filter(({ kind }) => kind);
  const shares = (name) => large.filter(({ kind }) => kind === name).map(({ share }) => share);
  const delivered = distinct(large.map(({ kind }) => kind)).map(
    (name) => `${range(shares(name), percent)} % with ${name}`,
  );
  return paragraphs(
    'One member sends 20 best-effort broadcasts of 100 bytes per second. The table compares the median latency at the slowest member. Clusters of 30 run one after another, and their latency includes waiting for a core.',
    ratioTable(rows.filter(({ peer }) => peer)),
    `Among ${large[0].members} members, the share that arrives is ${list(delivered)}.`,
    "Among up to 64 servers, a small broadcast takes one hop [under some conditions](guide/messages.md#how-a-broadcast-travels). Others follow a tree, which takes up to ten hops among 30 members, and each hop adds your network's delay. Until a crash has been detected, a broadcast in the tree can wait 0.6 s.",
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
    ...rows
      .filter(({ downs }) => downs > 0)
      .map(
        ({ kind, members, downs }) =>
          `The ${members} members of ${kind} were not idle: they declared a healthy member dead ${number(downs)} times. All clusters shared the machine's cores.`,
      ),
  );
}

/** The README has this too. */
export function requests(rows) {
  return paragraphs(
    'One process echoes three short fields to another. `net` is only `node:net` with msgpack, and the CPU time of NATS includes its server. The other systems do not encrypt.',
    ratioTable(rows),
  );
}

function betweenServers(rows) {
  return paragraphs(
    'The table compares the CPU time of a message of 100 bytes in all processes, including the broker. Members encrypt with AES-GCM, and the brokers with TLS.',
    ratioTable(rows),
  );
}

function stores(rows) {
  return paragraphs(
    'The table compares CPU time, with values of about 100 bytes. A store reads its local copy, while Redis needs a round trip, and both ends count. A first sync is compared with loading a hash into a `Map`. For shared state only the server counts, and Socket.IO emits the whole map as one event.',
    ratioTable(rows),
  );
}

function transfers(rows) {
  return paragraphs(
    "The table compares the time to transfer the same data in messages or chunks of 16 kB. Unless a row names another link, it has 100 Mbit/s and a round trip of 100 ms. Plain TCP does not encrypt, and streams are compared with isogossip's own `send()`.",
    ratioTable(rows),
  );
}

/** For bench/README.md. */
export function largeTables(rows) {
  const label = ({ of, size, what }) => `${of}, ${number(size)} entries: ${what}`;
  const body = distinct(rows.map(label)).map((line) => {
    const values = rows.filter((row) => label(row) === line).map(({ value }) => value);
    return [line, agree(values) ? range(values) : 'the runs differ'];
  });
  return table(['large tables', 'heap or CPU time'], body);
}

function locks(rows) {
  return paragraphs(
    'One process acquires a free lock from three voters with `voterFile`, or from three etcd servers on the same disk.',
    ratioTable(rows),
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

/** @returns the sections that have figures. */
export function members(figures) {
  return paragraphs(
    section('Broadcasts', figures.broadcast, broadcasts),
    section('Idle members', figures.idle, idleCost),
    section('Requests', figures.requests, requests),
    largePayloads(figures),
    section('Messages between servers', figures.servers, betweenServers),
    section('Long links and streams', [...(figures.longLink ?? []), ...(figures.streams ?? [])], transfers),
    section('Stores and shared state', figures.stores, stores),
    section('Locks', figures.locks, locks),
    section('One user against the others', figures.oneUser, oneUser),
    section('Scale', figures.growth, growth),
  );
}
