// The opening of docs/performance.md: what one core serves beside other systems, and where isogossip loses.
import { older } from './figures.mjs';
import { comparison, flagged, number, paragraphs, significant, table, times } from './page-format.mjs';

const OWN = 'isogossip';
const PEERS = ['Socket.IO', 'NATS', 'Centrifuge'];
const PARTS = ['cursors', 'chat', 'chat8', 'largeRoom', 'presence', 'quiet', 'locks'];

const SETUP = `All servers of a system share one core with its broker, and clients connect by WebSocket from another core. There are two servers unless a row says otherwise, and CPU time is the sum over all of them. Socket.IO and Centrifuge use Redis. In this setup, only isogossip encrypts between servers and replays missed messages. NATS does not validate messages, and the others do. [bench/README.md](../bench/README.md#capacity) has the details.`;
const SCENARIOS = `Live cursors are rooms of 20 in which everyone sends 30 messages per second. Chat and presence are rooms of ten. The adapter rows run one Socket.IO application on isogossip's adapter and on the Redis adapter. Ratios are isogossip ÷ other: higher is better for the highest rate, and lower is better everywhere else. Near a system's highest rate the core is saturated, which pushes CPU ratios toward 1. That affects the rows at 1,000/s and on 8 servers.`;
const CAUSES = `A server encrypts and sends a message to each other server that has subscribers, and tracks its acknowledgement. With Redis it writes the message once. Batching hides that cost under load, but not at low rates or on many servers. Idle clients receive more traffic because a gateway pings them more often, to notice a dead connection sooner.`;

const amount = (value, unit) => `${significant(value)} ${unit}`;
/** How many times worse isogossip is. */
const disadvantage = ({ ours, theirs, isHigherBetter }) => (isHigherBetter ? theirs / ours : ours / theirs);

/** Groups rows by their measurement. */
const measurements = (rows) =>
  [...new Set(rows.map(({ what }) => what))].map((what) => rows.filter((row) => row.what === what));

/** Lists the rows in which another system is better. Comparisons of isogossip with itself do not count. */
export function losses(rows) {
  const lost = rows.filter((row) => !row.isBaseline && Number(disadvantage(row).toFixed(2)) > 1);
  if (lost.length === 0) return 'No other system is better than isogossip in these rows.';
  const items = measurements(lost).map((group) => {
    const peers = group.map(({ peer, ours, theirs }) => `${peer} (${times(ours, theirs)})`);
    return [group[0].what, peers.join(', ')];
  });
  return table(['measurement', 'better than isogossip'], items);
}

function sideBySide(rows) {
  const body = measurements(rows).map((group) => {
    const [{ what, unit, ours }] = group;
    const cell = (name) => {
      const row = group.find(({ peer }) => peer === name);
      return row ? `${amount(row.theirs, unit)} (${times(ours, row.theirs)})` : '–';
    };
    return [group.some(({ flag }) => flag) ? `${what} †` : what, amount(ours, unit), ...PEERS.map(cell)];
  });
  return paragraphs(table(['measurement', OWN, ...PEERS], body), flagged(rows));
}

/** Plots one measurement, with the best system first. */
function plot(draw, name, group) {
  if (!group) return '';
  const [{ what, unit, ours, isHigherBetter }] = group;
  const values = [[OWN, ours], ...group.map(({ peer, theirs }) => [peer, theirs])];
  const isFlagged = (label) => group.some(({ flag }) => flag?.includes(`${label}: `));
  const rows = values
    .map(([label, value]) => ({
      label,
      value,
      text: `${number(value)}${isFlagged(label) ? ' †' : ''}`,
      own: label === OWN,
    }))
    .sort((a, b) => (isHigherBetter ? b.value - a.value : a.value - b.value));
  const title = `${what[0].toUpperCase()}${what.slice(1)}, in ${unit} (${isHigherBetter ? 'higher' : 'lower'} is better)`;
  return draw(name, title, { title, rows });
}

/** @param draw - saves a plot, and returns its Markdown. @returns the section, or nothing without figures. */
export function capacity(figures, draw) {
  const rows = PARTS.flatMap((part) => figures[part] ?? []);
  if (rows.length === 0) return '';
  const beside = rows.filter(({ peer }) => PEERS.includes(peer));
  const others = rows.filter((row) => !beside.includes(row));
  return paragraphs(
    '## What one core can serve',
    SETUP,
    ...['cursors', 'chat'].map((part) => plot(draw, part, measurements(figures[part] ?? [])[0])),
    SCENARIOS,
    beside.length > 0 && sideBySide(beside),
    others.length > 0 && comparison(others),
    older(rows, figures),
    '### Where isogossip loses',
    CAUSES,
    losses(rows),
  );
}
