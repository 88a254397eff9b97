/**
 * Keeps a leaf's hybrid clock at its gateway's time, because message ids are times and a device's own clock may be
 * wrong. The monotonic clock may stop while the device sleeps, which leaves the hybrid clock behind.
 *
 * | sign | it may mean | so the clock |
 * |---|---|---|
 * | the wall clock jumps forward | a sleep, or that it was set | stays, and may be behind until the gateway responds |
 * | a welcome | | takes its time |
 * | a ping with a later time | a sleep, or that the gateway's clock was set | takes its time |
 * | a ping with an earlier time | a backlog, or that the gateway's clock was set | goes back only as far as a round trip proves |
 */
import type { HlcTime } from '../../base/hlc.js';
import type { Machine } from '../machine.js';
import type { Pings } from './pings.js';

type ClockContext = Pick<Machine, 'hlc' | 'nowMs' | 'limits' | 'timing' | 'history'>;

export class GatewayClock {
  /** When the gateway sent its latest ping, in monotonic time. Later packets may still be queued on a slow link. */
  pingedMs = 0;
  /** The wall clock has jumped forward, and no gateway has responded since. */
  mayHaveSlept = false;
  /** How far the clock may be behind for that reason. */
  #behindMs = 0;
  /** The leaf's latest ping before its wall clock last jumped forward. */
  #doubtedSeq = 0;
  #mintedId = 0n;

  /** @param slept - called with time that may have passed while the monotonic clock stood still. */
  constructor(
    private readonly core: ClockContext,
    private readonly pings: Pick<Pings, 'answeredMs' | 'isAwake' | 'seq'>,
    private readonly slept: (ms: number) => void,
  ) {}

  /** Whether a new id may be so old that members drop its message. The other half of their limit is for resending. */
  get isFarBehind(): boolean {
    return this.#behindMs > this.core.limits.historyAgeMs / 2;
  }

  /** Ids do not fall when the next gateway's clock is behind, or receivers would take new messages for old ones. */
  mint(): HlcTime {
    const { hlc, nowMs, timing } = this.core;
    if (hlc.last < this.#mintedId && hlc.aheadMs(this.#mintedId, nowMs) <= timing.clockDriftMaxMs)
      hlc.observe(this.#mintedId);
    this.#mintedId = hlc.now(nowMs);
    return this.#mintedId;
  }

  /** A pause has ended. @param setMs - how far the wall clock has moved ahead of the monotonic clock. */
  woke(setMs: number): void {
    if (setMs <= 0) return;
    if (setMs >= this.core.timing.probeIntervalMs) {
      this.mayHaveSlept = true;
      this.#doubtedSeq = this.pings.seq;
    }
    this.#behindMs += setMs;
    this.#skip(setMs);
  }

  /**
   * The gateway has acked a ping. If that was sent after the latest jump, the pings ahead of the ack have set the clock.
   * It need not be the latest: a busy page pings after each long task, before it reads the ack.
   */
  acked(seq: number): void {
    if (seq > this.#doubtedSeq) this.#confirm();
  }

  #confirm(): void {
    this.mayHaveSlept = false;
    this.#behindMs = 0;
  }

  /**
   * Takes the time of a welcome.
   * @param isListed - the previous gateway listed this one. If not, this one may have refused that one's clock, and
   *   would reject our ids too.
   */
  welcomed(time: HlcTime, isListed: boolean): void {
    const { hlc, nowMs } = this.core;
    const stepMs = hlc.aheadMs(time, nowMs);
    this.#step(stepMs);
    hlc.observe(time);
    // The welcome may have waited in a paused page.
    this.#behindMs += Math.max(0, -stepMs);
    this.pingedMs = nowMs;
    if (!isListed) this.#mintedId = 0n;
    if (this.pings.isAwake) this.#confirm();
  }

  /**
   * Takes the time of a ping. The gateway sent it after the latest request that it has answered, which bounds its delay.
   * @param shownMs - the gateway's time, in milliseconds modulo 2^32, or 0 if the ping carries none.
   * @returns how long the ping may have been delayed.
   */
  pinged(shownMs: number): number {
    const { hlc, nowMs } = this.core;
    const lateMs = shownMs && (Math.floor(hlc.epochMs + nowMs) - shownMs) | 0;
    const delayMs = Math.max(0, Math.min(lateMs, nowMs - this.pings.answeredMs));
    if (lateMs !== delayMs) this.#step(delayMs - lateMs);
    this.pingedMs = nowMs - delayMs;
    return delayMs;
  }

  /** Whether a request is older than members accept. Its time in a slow link does not count, but a pause does. */
  isExpired(messageId: HlcTime): boolean {
    const { hlc, limits, nowMs } = this.core;
    return hlc.aheadMs(messageId, this.pings.isAwake ? this.pingedMs : nowMs) < -limits.historyAgeMs;
  }

  #step(ms: number): void {
    const { history, hlc, nowMs, timing } = this.core;
    hlc.set(hlc.epochMs + ms, nowMs);
    if (ms < -timing.clockDriftMaxMs) history.forgetFloorsAhead();
    if (ms <= 0) return;
    // A wall clock that was set back during a sleep has hidden it.
    if (ms > this.#behindMs) this.#skip(ms - this.#behindMs);
    this.#behindMs = Math.max(0, this.#behindMs - ms);
  }

  #skip(ms: number): void {
    this.pingedMs -= ms;
    this.slept(ms);
  }
}
