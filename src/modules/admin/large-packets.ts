/**
 * Tests whether large TCP packets pass a path that small ones pass. A timeout alone proves nothing,
 * because the link may be slow or a member busy. So a transfer counts as lost only if small requests
 * overtake it, at a rate that would have carried it easily, and a second transfer is lost too.
 */
import type { Clock } from '../../base/clock.js';
import { sleep } from '../../base/deadline.js';
import type { GossipError } from '../../base/errors.js';
import type { Arguments, LargeTest, Verdict } from './calls.js';
import { padding } from './frames.js';

/** The size of the first transfer. Source: above Ethernet's MTU. */
const FIRST_BYTES = 1600;
/** The size of the second one, on a fast link. Source: above jumbo frames, and within TCP's initial window. */
export const LARGE_BYTES = 10_000;
/** The padding of the requests that measure the rate. Source: with its frame it is below any MTU in use. */
const SMALL_BYTES = 300;
const SMALL_REQUESTS = 3;
/** A transfer is late if it takes this much longer than a round trip. Source: guess. */
const LATE_MS = 50;
/** New transfers start for this many timeouts. The remaining paths stay untested. */
const STARTING_TIMEOUTS = 2;
/** The longest run of {@link testLargePackets}, in timeouts: one for the last `hello`, and two for its transfers. */
export const TOTAL_TIMEOUTS = STARTING_TIMEOUTS + 3;

/** A member to test. */
export interface Target {
  readonly id: string;
  /** Sends a `hello` on a connection that carries nothing else. */
  hello(args: Arguments<'hello'>): Promise<unknown>;
  /** Sends datagrams of the largest size that the cluster uses. @returns whether it has sent any. */
  sendDatagrams?(): Promise<boolean>;
}

export interface LargeOptions {
  /** The timeout of each `hello`. */
  readonly timeoutMs: number;
  /** The size of the largest transfer. */
  readonly bytes: number;
  readonly clock: Clock;
}

/** Tests one transfer at a time, so that a slow link is never flooded. Lost transfers time out together. */
export async function testLargePackets(targets: readonly Target[], options: LargeOptions): Promise<LargeTest[]> {
  const { clock } = options;
  const endMs = clock.now() + STARTING_TIMEOUTS * options.timeoutMs;
  const hasTime = () => clock.now() < endMs;
  const tests: Promise<LargeTest>[] = [];
  for (const { id, hello, sendDatagrams } of targets) {
    if (!hasTime()) break;
    const roundTripMs = await duration(clock, hello({}));
    if (roundTripMs === undefined) continue;
    const start = async (send: Send): Promise<Transfer> => {
      if (!hasTime()) return { verdict: 'untested' };
      const { bytes } = options;
      const first = await transfer(send, Math.min(bytes, FIRST_BYTES), roundTripMs, options);
      // On a slow link, a larger transfer would delay the cluster's pings.
      return first.wasFast ? transfer(send, bytes, roundTripMs, options) : first;
    };
    // Two batches, because losses come in bursts.
    const sentUdp = (await sendDatagrams?.()) === true;
    const up = await start((bytes) => hello({ padding: padding(bytes) }).then(() => 'ok'));
    await sendDatagrams?.();
    const down = await start((responseBytes) => hello({ responseBytes }).then(() => 'ok'));
    tests.push(
      Promise.all([up.verdict, down.verdict]).then(([upload, download]) => ({ to: id, upload, download, sentUdp })),
    );
  }
  return Promise.all(tests);
}

type Send = (bytes: number) => Promise<Verdict>;

interface Transfer {
  readonly verdict: Verdict | Promise<Verdict>;
  readonly wasFast?: boolean;
}

/** Resolves when the link is free for the next transfer, which may be before the verdict. */
async function transfer(send: Send, bytes: number, roundTripMs: number, options: LargeOptions): Promise<Transfer> {
  const { clock, timeoutMs } = options;
  const attempt = () =>
    send(bytes).catch(({ code }: GossipError): Verdict => (code === 'ERR_TIMEOUT' ? 'failed' : 'untested'));
  const startMs = clock.now();
  let isOver = false;
  const first = attempt().finally(() => (isOver = true));
  await sleep(clock, LATE_MS + roundTripMs, { work: first });
  if (isOver && (await first) === 'ok') return { verdict: 'ok', wasFast: true };

  let fastestMs = Number.POSITIVE_INFINITY;
  for (let sent = 0; sent < SMALL_REQUESTS && !isOver; sent++) {
    const ms = await Promise.race([duration(clock, send(SMALL_BYTES)), first]);
    if (typeof ms === 'number') fastestMs = Math.min(fastestMs, ms);
  }
  const expectedMs = roundTripMs + ((fastestMs - roundTripMs) * bytes) / SMALL_BYTES;
  if (isOver || expectedMs > timeoutMs / 2) {
    if ((await first) !== 'ok') return { verdict: 'untested' };
    // The link is slow, so leave it to the cluster for as long as the transfer has used it.
    await sleep(clock, clock.now() - startMs, {});
    return { verdict: 'ok' };
  }
  const both = Promise.all([first, attempt()]);
  return { verdict: both.then(([one, two]) => (one === 'failed' || two === 'ok' ? two : one)) };
}

/** @returns how many milliseconds a call took, or `undefined` if it failed. */
function duration(clock: Clock, call: Promise<unknown>): Promise<number | undefined> {
  const startMs = clock.now();
  return call.then(
    () => clock.now() - startMs,
    () => undefined,
  );
}
