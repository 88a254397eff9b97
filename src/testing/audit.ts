/**
 * The invariant of every simulation: a message was delivered once, or its loss was reported. It
 * holds at any moment and under any fault, so it needs no quiet end of a run:
 *
 * - A direct message arrives at most once. When its sender's streams no longer hold it, it has
 *   arrived, was rejected, or was reported as lost.
 * - Once a full member has received a broadcast of a process, it gets those that it sends afterwards
 *   with the same tag once and in order, or reports a gap. It may miss those that a slow clock dates before its join.
 *
 * Whether a leaf gets its messages, and a member the last broadcast, is known only after faults
 * have ended. `tools/sim/ledger.ts` checks that.
 */
import type { Effect } from '../protocol/effect.js';
import type { Input } from '../protocol/input.js';
import type { Machine } from '../protocol/machine.js';
import { Core } from '../protocol/member.js';

/** The number of delivered messages that are remembered. */
const KEPT = 20_000;
/** Only the start and the end of a payload are hashed. Messages with the same hash are counted together. */
const HASHED_BYTES = 128;

interface Party {
  readonly index: number;
  readonly life: number;
  readonly core: Machine;
}

/** Direct messages with the same sender, receiver and hash. */
interface Account {
  readonly to: number;
  sent: number;
  delivered: number;
  /** Rejected, reported as lost, best-effort, or sent by a process that has crashed. */
  excused: number;
  /** Sent by a leaf or as a datagram. Only the receiver's process detects a copy of those, so its successor cannot. */
  isPerProcess?: boolean;
  /** The receiver's process at the latest delivery, and how many it has got. */
  latest?: { readonly life: number; count: number };
}

/** The broadcasts of one member with one tag, as hashes. */
interface Series {
  readonly origin: number;
  /** The origin's process. */
  readonly life: number;
  readonly hashes: number[];
  /** The origin's hybrid time at each broadcast. */
  readonly times: bigint[];
  /** By receiver: the index of the first broadcast that it must get, and of the next one expected. */
  readonly places: Map<number, { readonly first: number; next: number }>;
}

export class Audit {
  readonly #accounts = new Map<string, Account>();
  #accountsMax = 2 * KEPT;
  /** By sender and `ref`: the messages that its streams may still hold. */
  readonly #open = new Map<Party, Map<number, Account>>();
  /** By origin and tag. */
  readonly #series = new Map<string, Series>();
  #failure: string | undefined;
  /** Cleared when packets are forged, which can cause any delivery or loss. */
  isValid = true;

  constructor(private readonly indexOf: (id: string) => number) {}

  /** Passes an input to a member's core, and notes what is sent, delivered and reported. */
  handle(member: Party, input: Input, nowMs: number, epochMs: number): Effect[] {
    const { core } = member;
    const streams = input.type === 'send' && core instanceof Core ? core.delivery : undefined;
    const items = streams?.items ?? 0;
    const effects = core.handle(input, nowMs, epochMs);
    if (input.type === 'send') this.#sent(member, input, (streams?.items ?? 0) > items);
    else if (input.type === 'broadcast') this.#broadcast(member, input);
    for (const effect of effects) {
      if (effect.type === 'message') this.#delivered(member, effect);
      else if (effect.type === 'stream-lost') this.#excuse(member, effect.refs);
      else if (effect.type === 'settled' && effect.error) this.#excuse(member, [effect.ref]);
      else if (effect.type === 'missed') this.#gap(member, effect.origin ? this.indexOf(effect.origin) : undefined);
    }
    return effects;
  }

  /** @param isStreamed - a stream accepted the message. Otherwise it is best-effort. */
  #sent(from: Party, input: Extract<Input, { type: 'send' }>, isStreamed: boolean): void {
    const to = this.indexOf(input.to);
    const key = `${from.index} ${to} ${hash(input)}`;
    const account = this.#accounts.get(key) ?? { to, sent: 0, delivered: 0, excused: 0 };
    this.#accounts.set(key, account);
    account.sent++;
    const isToLeaf = !!from.core.members.get(input.to)?.via;
    account.isPerProcess ||= !(from.core instanceof Core && input.reliable && (isStreamed || isToLeaf));
    if (!isStreamed || isToLeaf) account.excused++;
    else this.#open.set(from, (this.#open.get(from) ?? new Map()).set(input.ref, account));
    if (this.#accounts.size < this.#accountsMax) return;
    for (const [old, { sent, delivered }] of this.#accounts) {
      if (delivered === sent && this.#accounts.size > KEPT) this.#accounts.delete(old);
    }
    this.#accountsMax = this.#accounts.size + KEPT;
  }

  #broadcast({ index, life, core }: Party, input: Extract<Input, { type: 'broadcast' }>): void {
    if (!(core instanceof Core)) return;
    const key = `${index} ${input.tag}`;
    const known = this.#series.get(key);
    const series: Series =
      known?.life === life ? known : { origin: index, life, hashes: [], times: [], places: new Map() };
    this.#series.set(key, series);
    series.hashes.push(hash(input));
    const time = core.hlc.physical(core.nowMs);
    series.times.push(time > core.hlc.last ? time : core.hlc.last);
  }

  /** Direct messages were rejected or reported as lost. */
  #excuse(from: Party, refs: readonly number[]): void {
    const open = this.#open.get(from);
    for (const ref of refs) {
      const account = open?.get(ref);
      if (account && open?.delete(ref)) account.excused++;
    }
  }

  /** A member has reported a gap in the broadcasts of one origin, or of any. */
  #gap(member: Party, of: number | undefined): void {
    for (const { origin, places } of this.#series.values()) if ((of ?? origin) === origin) places.delete(member.index);
  }

  /** A process has ended. One that has left gracefully still answers for its messages. */
  ended(member: Party): void {
    if (!member.core.left) {
      this.#excuse(member, [...(this.#open.get(member)?.keys() ?? [])]);
      for (const [key, { origin }] of this.#series) if (origin === member.index) this.#series.delete(key);
    }
    this.#settle(member);
    this.#gap(member, undefined);
  }

  #delivered(to: Party, message: Extract<Effect, { type: 'message' }>): void {
    const from = this.indexOf(message.from);
    if (message.direct) {
      const account = this.#accounts.get(`${from} ${to.index} ${hash(message)}`);
      if (!account) return;
      if (account.latest?.life !== to.life) account.latest = { life: to.life, count: 0 };
      account.latest.count++;
      account.delivered++;
      if ((account.isPerProcess ? account.latest.count : account.delivered) > account.sent) {
        this.#failure ??= `member ${to.index} got a message of ${from} twice`;
      }
      return;
    }
    const series = this.#series.get(`${from} ${message.tag}`);
    if (!series || !(to.core instanceof Core)) return;
    const { hashes, times, places } = series;
    const [place, own] = [places.get(to.index), hash(message)];
    // It was still in flight when an earlier process of its origin ended.
    if (!place && !hashes.includes(own)) return;
    if (!place) places.set(to.index, { first: hashes.length, next: hashes.length });
    else if (hashes[place.next] === own) place.next++;
    else {
      const at = hashes.indexOf(own);
      // It is not known which of several equal broadcasts this is.
      if (at !== hashes.lastIndexOf(own)) places.delete(to.index);
      else if (at > place.next && (times[at - 1] as bigint) < to.core.broadcasts.sinceId) place.next = at + 1;
      else if (at > place.next) this.#failure ??= `member ${to.index} missed a broadcast of ${from} without a report`;
      else if (at >= place.first) this.#failure ??= `member ${to.index} got a broadcast of ${from} twice`;
    }
  }

  /** Checks the direct messages of a sender whose streams hold none any more. */
  #settle(from: Party): void {
    for (const { to, sent, delivered, excused } of this.#open.get(from)?.values() ?? []) {
      if (delivered + excused < sent) this.#failure ??= `a message of ${from.index} to ${to} was lost without a report`;
    }
    this.#open.delete(from);
  }

  /** @throws Error if the invariant is broken. */
  check(): void {
    for (const from of this.#open.keys()) if ((from.core as Core).delivery.items === 0) this.#settle(from);
    if (this.#failure && this.isValid) throw new Error(`a bug in isogossip: ${this.#failure}`);
  }
}

/** FNV-1a. */
function hash({ messageType, payload }: { messageType: number; payload: Uint8Array }): number {
  const { length } = payload;
  let sum = Math.imul(length, 65_599) + messageType;
  for (let at = 0; at < length; at++) {
    if (at === HASHED_BYTES) at = Math.max(at, length - HASHED_BYTES);
    sum = Math.imul(sum ^ (payload[at] as number), 16_777_619);
  }
  return sum;
}
