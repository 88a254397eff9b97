// Sends messages on a fixed schedule, and measures their latency from the scheduled time.
import { setTimeout as sleep } from 'node:timers/promises';
import { marked } from './raw-client.mjs';

/** Deliveries count as lost after this long without any. */
const SILENCE_US = 2e6;
/** A prime, so that consecutive messages go to different rooms. */
const STRIDE = 37;
const GOLDEN_RATIO = 0.618034;
const nowUs = () => performance.now() * 1000;

/** Counts microseconds in logarithmic buckets of 2 %. */
class Histogram {
  #counts = new Float64Array(1000);
  total = 0;

  add(us) {
    this.#counts[Math.round(Math.log(Math.max(1, us)) * 50)]++;
    this.total++;
  }

  quantileMs(share) {
    let below = 0;
    const bucket = this.#counts.findIndex((count) => {
      below += count;
      return below > this.total * share;
    });
    return Math.exp(bucket / 50) / 1000;
  }
}

/**
 * Sends `rate` messages per second from all clients together, whether or not the servers keep up, and waits for the
 * deliveries and confirmations. It stops early when a delivery takes longer than `scenario.overloadMs`, which keeps the backlog short.
 * `scenario.senderOf(n)` may choose who sends each message, and a sender may state how many `deliveries` it causes.
 * Clients with `isOutbound` have a median of their own, and the higher one counts, so that neither hides a backlog.
 * @returns `{ sent, missing, isOverloaded, p50Ms, confirmMs?, lateMs }`. `missing` is negative if messages arrived twice.
 *   `lateMs` is the 90th percentile of the time by which messages were sent after their schedule.
 */
export async function sendTraffic(clients, scenario, rate, seconds) {
  const { roomSize, bytes, hz, presence, overloadMs = Infinity } = scenario;
  const senders = hz ? Math.ceil(rate / hz) : (scenario.senders ?? clients.length);
  const stride = senders % STRIDE === 0 ? 1 : STRIDE;
  // Short turns would otherwise all use the same few senders.
  const first = Math.floor(Math.random() * senders);
  const { senderOf = (n) => clients[(first + n * stride) % senders] } = scenario;
  const [latency, outbound, lateness, confirmation] = Array.from({ length: 4 }, () => new Histogram());
  const startUs = Math.floor(nowUs());
  let receivedUs = startUs;
  let isOverloaded = false;
  let missing = 0;
  // Some systems also deliver to the sender, which is not counted.
  const own = new Map(clients.map((client) => [client, new Set()]));
  own.forEach((sentUs, client) => {
    client.onConfirmed = (dueUs) => confirmation.add(nowUs() - dueUs);
    client.onMarker = (dueUs) => {
      receivedUs = nowUs();
      if (dueUs < startUs || sentUs.has(dueUs)) return;
      missing--;
      (client.isOutbound ? outbound : latency).add(receivedUs - dueUs);
      if (receivedUs - dueUs > 1000 * overloadMs) isOverloaded = true;
    };
  });

  // Each message is due somewhere within its slot, so that the rhythm favors no timer.
  const due = (n) => startUs + Math.floor(((n + ((n * GOLDEN_RATIO) % 1)) * 1e6) / rate);
  const count = Math.round(rate * seconds);
  let sent = 0;
  for (; sent < count && !isOverloaded; await sleep(1)) {
    for (; sent < count && due(sent) <= nowUs(); sent++) {
      const [sender, dueUs] = [senderOf(sent), due(sent)];
      lateness.add(nowUs() - dueUs);
      own.get(sender)?.add(dueUs);
      missing += sender.deliveries ?? roomSize - 1;
      sender[presence ? 'setPresence' : 'publish'](marked(dueUs, bytes), dueUs);
    }
  }
  const endUs = nowUs();
  const isPending = () => missing > 0 || clients.some(({ unconfirmedUs }) => unconfirmedUs?.length > 0);
  while (isPending() && nowUs() - Math.max(receivedUs, endUs) < SILENCE_US) await sleep(1);
  const confirmMs = confirmation.total > 0 ? confirmation.quantileMs(0.5) : undefined;
  return {
    sent,
    missing,
    isOverloaded,
    p50Ms: Math.max(latency.quantileMs(0.5), outbound.quantileMs(0.5)),
    confirmMs,
    lateMs: lateness.quantileMs(0.9),
  };
}
