/**
 * Pings dead members occasionally, for as long as they stay in the member table. This heals partitions of up to
 * `tombstoneMs`, and finds a member that restarted without seeds. Most pings go to members that died recently. Source:
 * simulation, 4 members and 60 that left long ago; a member that was cut off for 30 s is back after 0.3 s, and after 11
 * s if all dead members are pinged equally.
 */
import { isHttpAlone } from '../addresses.js';
import type { Context, MemberLookup } from '../context.js';
import type { Members } from '../membership/members.js';
import { isActive, type MemberRow } from '../membership/row.js';
import type { Pings } from './pings.js';

/** How long a death counts as recent. Source: Linux, which also gives up on a connection after about 15 minutes. */
const RECENT_MS = 15 * 60_000;
/** One in this many pings picks among all dead members, and one in this many uses a connection. Source: guess. */
const SELDOM = 4;

interface DeadContext extends Context {
  readonly pings: Pings;
  readonly members: MemberLookup & Pick<Members, 'gone' | 'atAddress'>;
  readonly contacts: { contact(address: string): void };
}

export class DeadMembers {
  /** The number of recently dead members at the last ping. */
  #recent = 0;

  constructor(private readonly context: DeadContext) {}

  start(): void {
    const { context } = this;
    const pauseMs = context.random.jitter(this.#pauseMs, 0.5);
    const next = () => {
      this.start();
      this.#pingOne();
    };
    if (this.#recent > 0) context.schedule(pauseMs, next);
    else context.putOff(pauseMs, next);
  }

  /**
   * Aims for one ping per recently dead member and probe interval across the cluster. At most `deadProbeIntervalMs`.
   */
  get #pauseMs(): number {
    const { members, timing } = this.context;
    const { probeIntervalMs, deadProbeIntervalMs } = timing;
    const shareMs = (probeIntervalMs * (members.peerCount + 1)) / this.#recent;
    return Math.min(deadProbeIntervalMs, Math.max(probeIntervalMs, shareMs));
  }

  #pingOne(): void {
    const { members, nowMs, pings, random } = this.context;
    const dead = members.gone().filter((row) => row.state === 'dead' && pings.canPing(row));
    const recent = dead.filter(({ stateMs }) => stateMs > nowMs - RECENT_MS);
    this.#recent = recent.length;
    const [row] = random.sample(recent.length === 0 || random.below(SELDOM) === 0 ? dead : recent, 1);
    if (row) this.#ping(row);
  }

  #ping(row: MemberRow): void {
    const { contacts, members, pings, random, self, timing } = this.context;
    const isNative = row.dialect === 'native';
    const hasNoReturnAddress = isNative && (isHttpAlone(row.address) || row.tcpOnly || self.tcpOnly);
    if (!isNative || hasNoReturnAddress || random.below(SELDOM) === 0) {
      // This ping reports the death at once, which heals links whose acks come after the timeout.
      pings.verify(row, (alive, _refused, unsent) => {
        // A restarted process that receives the ping does not know us, and HTTP and TCP give it no return address. So
        // we join it.
        if (hasNoReturnAddress && !alive && !unsent && !members.atAddress(row.address).some(isActive))
          contacts.contact(row.address);
      });
      return;
    }
    // A datagram also reaches a restarted process that knows no members, which responds by joining us.
    pings.pingDead(row, false, timing.probeIntervalMs);
  }
}
