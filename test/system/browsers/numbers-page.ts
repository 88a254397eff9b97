/**
 * A page that sends numbers, alternating between broadcasts and direct messages to one member, and receives as many from
 * that member. It shows the results as JSON. Times are Unix milliseconds.
 */
import { createCluster, defineMessage, type GossipError } from '../../../src/index.browser.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

/** What a page shows. */
export interface Shown {
  id: string;
  /** How many of its messages are unsent or unsettled. */
  open: number;
  /** Its rejected messages, by error code. */
  refused: Record<string, number[]>;
  /** The member's numbers that are missing (set once `open` is 0), and duplicates. */
  unheard: number[];
  twice: number[];
  /** The periods of possible loss that `resumed` reported. */
  gaps: [fromMs: number, toMs: number][];
  /** How often it was away. */
  times: number;
}

const NUMBER = defineMessage<number>(129);
/** The limit of its messages in flight. */
const OPEN_MAX = 100;

const query = new URLSearchParams(location.search);
const count = Number(query.get('count'));
const everyMs = Number(query.get('everyMs'));
const to = query.get('to') ?? '';
const leaf = await createCluster({ transport: webSocketTransport({ gateways: query.getAll('gateway') }) });

const heard = new Uint8Array(count);
const shown: Shown = {
  ...{ id: leaf.id, open: count, refused: {}, unheard: [], twice: [], gaps: [], times: 0 },
};
leaf.on(NUMBER, ({ data, from }) => {
  if (from.id !== to) return;
  heard[data] = (heard[data] ?? 0) + 1;
  if (heard[data] === 2) shown.twice.push(data);
});

leaf.on('state', ({ member }) => {
  if (member.id === leaf.id && member.state === 'suspect') shown.times++;
});
leaf.on('resumed', ({ awayMs, missedMs }) => {
  const sinceMs = Date.now() - awayMs;
  // A later event may extend the same gap.
  if (missedMs > 0) shown.gaps.push([Math.floor(sinceMs), Math.ceil(sinceMs + missedMs)]);
});

let said = 0;
let settled = 0;
const settle = () => {
  settled++;
};
function say(): void {
  const number = said++;
  (number % 2 ? leaf.send(to, NUMBER, number) : leaf.broadcast(NUMBER, number)).then(
    settle,
    ({ code }: GossipError) => {
      shown.refused[code] ??= [];
      shown.refused[code].push(number);
      settle();
    },
  );
}

function show(): void {
  shown.open = count - settled;
  if (shown.open === 0) shown.unheard = [...heard.keys()].filter((number) => heard[number] === 0);
  (document.getElementById('state') as HTMLElement).textContent = JSON.stringify(shown);
}
setInterval(show, 250);

await new Promise((resolve) => document.getElementById('begin')?.addEventListener('click', resolve));
const startedMs = performance.now();
setInterval(() => {
  const due = Math.min(count, (performance.now() - startedMs) / everyMs);
  while (said < due && said - settled < OPEN_MAX) say();
}, everyMs);
