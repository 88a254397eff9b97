// @ts-check
// The first section of docs/performance.md: how much chat a number of servers carries.
import { LOWER_BOUND, P50_MAX_MS } from './capacity/results.mjs';
import { flagged, list, marked, number, paragraphs, table } from './page-format.mjs';
import { median } from './statistics.mjs';

const OWN = 'isogossip';
const LABELS = { [OWN]: OWN, 'Socket.IO': 'Socket.IO, classic', 'Socket.IO sharded': 'Socket.IO, sharded' };

/**
 * @typedef {{ system: string, servers: number, searches: { value: number, flag: string }[] }} Row
 * @typedef {ReturnType<typeof summarize>} Range
 * @typedef {{ label: string, ranges: Range[] }} Series
 */

/** A search is accurate to a tenth, so more digits would mean nothing. @param {number} rate */
const rounded = (rate) => Number(rate.toPrecision(2));

/** @param {Row} row */
function summarize({ servers, searches }) {
  const rates = searches.map(({ value }) => rounded(value));
  const flags = searches.flatMap(({ flag }) => flag.replace(LOWER_BOUND, '').split(', ')).filter(Boolean);
  const isBound = searches.some(({ flag }) => flag.includes(LOWER_BOUND));
  const [low, middle, high] = [Math.min(...rates), Number(median(rates)), Math.max(...rates)];
  const text = `${isBound ? '≥ ' : ''}${number(low)}${high > low ? `–${number(high)}` : ''}`;
  return { servers, low, middle, high, isBound, text, flag: flags.join(', ') || undefined };
}

/** @param {Row[]} rows @returns {Series[]} the systems that ran, ours first. */
export function series(rows) {
  return Object.entries(LABELS)
    .map(([name, label]) => ({ label, ranges: rows.filter(({ system }) => system === name).map(summarize) }))
    .filter(({ ranges }) => ranges.length > 0);
}

/** @param {Range} range @param {Row[]} rows */
const beatsOurs = ({ servers, middle }, rows) =>
  rows.some((row) => row.system === OWN && row.servers === servers && summarize(row).middle < middle);

/** The README shows this too. @param {Row[]} rows */
export function sizingTable(rows) {
  const all = series(rows);
  const ranges = all.flatMap((one) => one.ranges);
  const body = [...new Set(rows.map(({ servers }) => servers))].map((size) => [
    size,
    ...ranges
      .filter(({ servers }) => servers === size)
      .map((range) => marked(beatsOurs(range, rows) ? `**${range.text}**` : range.text, [range])),
  ]);
  return paragraphs(
    `The table estimates the highest rate of chat messages per second in the whole cluster, in rooms of ten, with a median latency below ${P50_MAX_MS} ms. One server is measured while a load generator plays the others, and the result is scaled to one core for each server. Socket.IO uses its classic or its sharded Redis adapter, and its figures assume that Redis is never the limit.`,
    table(['servers', ...all.map(({ label }) => label)], body),
    `A range covers ${rows[0]?.searches.length} searches, and is bold if their median beats ours. Ranges that overlap show no clear difference. Rows are measured minutes apart on a machine whose speed varies, so compare within a row.${ranges.some(({ isBound }) => isBound) ? ' With ≥, the load generator reached its limit in at least one search, so the server may carry more.' : ''}`,
    flagged(ranges),
  );
}

/** @param {Row[]} rows */
function losses(rows) {
  return series(rows).flatMap(({ label, ranges }) => {
    const sizes = ranges.filter((range) => beatsOurs(range, rows)).map(({ servers }) => String(servers));
    return sizes.length > 0 ? [`"${label}" had a higher median on ${list(sizes)} servers.`] : [];
  });
}

/** @param {Row[]} rows */
export function sizing(rows) {
  return paragraphs(
    sizingTable(rows),
    '![A bar chart of the table above: the highest chat rate of each system, by the number of servers.](images/sizing.svg)',
    'Another run of the same code reached only 2,400 messages per second on two servers, and lost to the sharded adapter there. So run a load test on your machines, and plan for half of its result. The table leaves out your own handlers, TLS to browsers and a real network. Each message has 100 bytes, and is validated and confirmed. isogossip confirms once the other servers have it, and Socket.IO at once. The measured server runs [in slow motion, for short trials](../bench/README.md#one-server-among-many).',
    "Each room is spread over as many servers as possible, which is the worst case. A message costs time on every server that has a subscriber, so up to ten servers, each of them handles every message. A load balancer that sends a room's browsers to one server avoids that, except with the classic adapter, which sends every message to every server.",
    '### Where isogossip loses',
    [
      ...losses(rows),
      'An isogossip server encrypts each message, sends it to every other server with subscribers, and tracks its acknowledgement, so that it can replay the message. Socket.IO writes it to Redis once, and these adapters replay nothing.',
      'The bold figures below show the other losses. Compare the [rates of NATS and Centrifuge](#highest-rate), the [CPU time at low rates](#cpu-per-message), and the [locks of etcd](#other-costs).',
    ].join(' '),
    'Some calls ask every server, so more servers make them more expensive. Keep the [calls that reach every server](reference/limits.md#calls-that-reach-every-server), such as `count` and `isOnline`, out of code that runs for each message.',
  );
}
