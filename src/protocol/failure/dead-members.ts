/**
 * Pings dead members now and then, for as long as they are remembered. So a partition heals however long it lasted, and a member that
 * starts again without seeds is found. Most pings go to members that died lately. Source: simulation, 4 members, and 60 that left long ago;
 * one that was cut off for 30 s is back after 0.3 s; when all the dead are pinged alike, after 11 s.
 */
import { isHttpAlone } from '../addresses.js';
import type { Context, MemberLookup } from '../context.js';
import type { Members } from '../membership/members.js';
import { isActive, type MemberRow } from '../membership/row.js';
import type { Pings } from './pings.js';

/** For so long a dead member is pinged often. Source: Linux, which gives up a connection after some 15 minutes as well. */
const RECENT_MS = 15 * 60_000;
/** One ping in so many goes to any dead member, and one in so many by the reliable carrier. Source: guess. */
const SELDOM = 4;

interface DeadContext extends Context {
  readonly pings: Pings;
  readonly members: MemberLookup & Pick<Members, 'gone' | 'atAddress'>;
  readonly contacts: { contact(address: string): void };
}

export class DeadMembers {
  /** How many members had died lately when we last looked. */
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

  /** Each of the recently dead is pinged by some member about once in a probe interval; no member pings less often than the option says. */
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
      pings.verify(row, (alive, _refused, unsent) => {
        // A new process that takes the ping does not know us, and neither HTTP nor TCP tells it where to answer: we join it.
        if (hasNoReturnAddress && !alive && !unsent && !members.atAddress(row.address).some(isActive))
          contacts.contact(row.address);
      });
      return;
    }
    // A datagram also reaches a new process there that knows nobody: it answers by joining us. It does not say that the member is
    // dead: one that hears and is not heard would refute that in vain, again and again. A member that answers is told.
    const seq = pings.expectAck(row.id, timing.probeIntervalMs, (alive) => {
      if (alive) pings.verify(row, undefined, ['datagram', 'reliable']);
    });
    this.context.send(row, { type: 'ping', seq, from: self.id, news: [] }, false);
  }
}
