// Publishes messages in batches of a fixed size, so that the load decides what a server can batch.
import { setTimeout as sleep } from 'node:timers/promises';
import { marked } from './raw-client.mjs';

const BATCH_TIMEOUT_MS = 30_000;
/** A prime, so that consecutive messages go to different rooms. */
const STRIDE = 37;

/**
 * @param scenario - with `isDense`, all clients of a room send before those of the next.
 * @returns a function that sends `count` messages, `atOnce` in a batch and `gapMs` apart. It waits for
 *   all deliveries and confirmations of a batch, and rejects if there are too few or too many.
 */
export function createTraffic(
  clients,
  { roomSize, bytes, presence = false, isDense = false },
  timeoutMs = BATCH_TIMEOUT_MS,
) {
  const senderOf = (number) => clients[(number * (isDense ? 1 : STRIDE)) % clients.length];
  let [sent, first, missing, late] = [0, 0, 0, 0];
  let onComplete = () => {};
  const arrived = () => --missing === 0 && onComplete();
  for (const client of clients) {
    client.onConfirmed = arrived;
    client.onMarker = (number) => {
      // Some systems also deliver to the sender.
      if (senderOf(number) === client) return;
      if (number < first) late++;
      else arrived();
    };
  }

  async function batch(size, gapMs) {
    for (first = sent; sent < first + size; sent++) {
      if (gapMs > 0) await sleep(gapMs);
      const sender = senderOf(sent);
      missing += roomSize - (sender.confirmsLater && !presence ? 0 : 1);
      sender[presence ? 'setPresence' : 'publish'](marked(sent, bytes));
    }
    let timer;
    await new Promise((resolve) => {
      onComplete = resolve;
      timer = setTimeout(resolve, timeoutMs);
    });
    clearTimeout(timer);
    if (missing > 0) throw new Error(`${missing} deliveries or confirmations are missing`);
    if (missing < 0 || late > 0) throw new Error('a message arrived twice');
  }

  return async ({ count, atOnce, gapMs = 0 }) => {
    for (let done = 0; done < count; done += atOnce) await batch(atOnce, gapMs);
  };
}
