// Channels in docs/performance.md: what a message costs, how many servers it takes, and the relay.
import { distinct, number, paragraphs, section, significant, table } from './page-format.mjs';
import { ratioTable } from './page-ratios.mjs';

const ESTIMATE = `## How many servers

A message's CPU time depends on your machine, handlers and rooms, so measure it there. Add this to a server, and run a load test at a steady rate:

\`\`\`ts
const messagesPerSecond = 500; // What your load test publishes, in the whole cluster.
let before = process.cpuUsage();
setInterval(() => {
  const { user, system } = process.cpuUsage(before);
  before = process.cpuUsage();
  const cpuUs = (user + system) / (10 * messagesPerSecond);
  console.log({ cpuUs, rateAtHalfCore: 500_000 / cpuUs });
}, 10_000);
\`\`\`

Ignore the first 12,000 messages, during which Node compiles the code. Then plan for half a core in each server process. For example, if the busiest server takes 1,000 µs for a message, plan for 500 messages per second in the cluster. Busy servers batch their work, so repeat the test at that rate. Without an application, \`npm run bench -- --only chat\` prints the µs of a chat message, summed over two servers, so halve it.

A message costs time on every server that has a subscriber. So more servers help most if your load balancer sends a room's browsers to one server.

Sharded Socket.IO scales further than isogossip from about 16 servers. An isogossip server encrypts a message for every other server with subscribers, and tracks each acknowledgement so that it can replay the message. Socket.IO writes it to Redis once.

Keep the [calls that reach every server](guide/channels.md#calls-that-reach-every-server), such as \`count\` and \`isOnline\`, out of code that runs for each message.`;

/** The README has this too. */
export function chatTable(rows) {
  return paragraphs(
    "The next table divides isogossip's CPU time for a message by that of another system, including its Redis. Below 1 isogossip wins, and bold marks where it loses. Chat runs on two servers, in rooms of ten. A quiet server gets messages one at a time, and a busy one many at once.",
    ratioTable(rows),
  );
}

function cpu(rows, further) {
  return paragraphs(
    chatTable(rows),
    'A chat message has 100 bytes and is confirmed. A cursor has 30 bytes, in a room of 20 where everyone sends. Only isogossip encrypts between servers and replays missed messages, and NATS does not validate them.',
    further.length > 0 &&
      'Below, Socket.IO has its classic Redis adapter. For presence, it only emits an event to the room.',
    further.length > 0 && ratioTable(further),
  );
}

function runtimes(rows) {
  return paragraphs(
    'The table compares the CPU time of the same chat servers with that on Node.',
    ratioTable(rows.map((row) => ({ ...row, peer: 'isogossip on Node' }))),
  );
}

/** A table of measurements with different units. */
export function comparisons(rows) {
  const body = rows.map(({ what, unit, ours, theirs, peer }) => {
    const amount = (value) => `${significant(value)} ${unit}`;
    const isLost = theirs < ours && peer === 'Socket.IO';
    return [what, amount(ours), `${peer}: ${isLost ? `**${amount(theirs)}**` : amount(theirs)}`];
  });
  return table(['measurement', 'isogossip', 'other'], body);
}

function idleClients(rows) {
  return paragraphs(
    'Gateways ping idle clients more often than Socket.IO, to notice a dead connection sooner. Each ping carries the position to resume from.',
    comparisons(rows),
  );
}

function relayed(rows) {
  return paragraphs(
    "With a backend and no address of their own, servers send their frames through the database. The table compares a message's CPU time, including the database, with Socket.IO's adapter for the same database. A real network adds two hops.",
    ratioTable(rows.map((row) => ({ ...row, peer: 'Socket.IO' }))),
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

/** @returns the sections that have figures. */
export function capacity(figures) {
  const { chat = [], cursors = [], presence = [], adapter = [], relay = [], backendIdle = [] } = figures;
  return paragraphs(
    section('CPU per message', [...chat, ...cursors], (rows) => cpu(rows, [...presence, ...adapter])),
    section('Bun and Deno', figures.runtimes, runtimes),
    ESTIMATE,
    section('Idle clients', figures.quiet, idleClients),
    section('Relay', [...relay, ...backendIdle], () =>
      paragraphs(relay.length > 0 && relayed(relay), backendIdle.length > 0 && idleCommands(backendIdle)),
    ),
  );
}
