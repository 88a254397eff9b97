/**
 * Both sides of the join handshake. The joiner sends `join` with its record. The receiver sends `join-reply` to the
 * advertised address, and only when the joiner acks that does it add the joiner and send the whole table. So a forged
 * join costs one packet. With the v1 plug-in, the joiner first sends a v1 join, to find out whether the address has a
 * Go peer (go/introductions.ts).
 */

import { type GossipError, joinFailure } from '../../base/errors.js';
import { tooOld } from '../../base/features.js';
import type { MemberId } from '../../base/member-id.js';
import { codecMismatch } from '../../base/metadata.js';
import { OTHER, type Reason, SENDER_STARTING, WRONG_CLOCK } from '../../base/reasons.js';
import type { Extensions, MemberRecord, NativePacket } from '../../wire/packet.js';
import { sharesPart } from '../addresses.js';
import type { Context, MemberLookup } from '../context.js';
import type { Arrivals } from './arrivals.js';
import type { IdConflicts } from './id-conflicts.js';
import type { Members } from './members.js';
import { isNativeServer, isTooOld, type MemberRow, otherCluster, toRecord } from './row.js';

/**
 * Called once. On success, `who` is the member at the address (possibly this one), or `undefined` for a Go peer.
 * @param isStarting - the member that rejected the join is still starting itself.
 */
export type Done = (error?: GossipError, who?: MemberId, isStarting?: boolean) => void;

type JoinPacket = Extract<NativePacket, { type: 'join' }>;

/** An outgoing join that is in flight. */
interface Join {
  readonly address: string;
  readonly seq: number;
  readonly callers: Done[];
  /** We knew no other member when we sent it. */
  readonly alone: boolean;
  /** The member that accepted us. Its whole table is still to come. */
  accepted?: MemberId;
  /** The time that the hybrid clock of that member follows. */
  followed?: bigint | undefined;
}

/** The kind of peer that the Go rules found at an address. */
type Found = 'native' | 'go' | GossipError;

interface Joiner {
  /** The record from its latest join packet. */
  record: MemberRecord;
  /** The sequence number that it must acknowledge. */
  verify: number;
  repliedMs: number;
}

/** What a joiner must have in common with us. */
export interface JoinConfig {
  /** Returns why an application version may not join, or `undefined` if it may. Must be pure. */
  refuseVersion: (applicationVersion: string) => string | undefined;
  /** The codec, whose name goes into the join reply. */
  codec?: { readonly name: string };
}

interface ContactContext extends Context {
  readonly config: JoinConfig;
  readonly hlc: { physical(nowMs: number): bigint; followed(nowMs: number): bigint };
  learn(time: bigint): void;
  tooFarAhead(time: bigint): boolean;
  aheadMs(time: bigint): number;
  readonly apartMaxMs: number;
  readonly members: MemberLookup & Pick<Members, 'hasRoom' | 'merge' | 'setAddress'>;
  readonly arrivals: Pick<Arrivals, 'afterAll'>;
  readonly conflicts: Pick<IdConflicts, 'found' | 'look' | 'unreachable'>;
  readonly pings: {
    expectAck(from: MemberId, timeoutMs: number, done: (alive: boolean) => void): number;
    verify(row: MemberRow, done?: () => void): void;
  };
  readonly sync: { sendAll(row: MemberRow): void };
  readonly seeds: { readonly isStarting: boolean };
  readonly goRules: { contact(address: string, done: (found: Found) => void): void } | undefined;
}

/** A join is sent this many times within `joinTimeoutMs`: a busy seed drops some. Source: guess. */
const JOIN_TRIES = 5;
/** Callbacks per join that packets of other members may add. Source: guess; there is usually one. */
const CALLERS_MAX = 16;

export class Contacts {
  readonly #joins = new Map<string, Join>();
  /** Joiners that have not yet acked our reply, by id and address. */
  readonly #unverified = new Map<string, Joiner>();
  /**
   * Recent rejections and repeated replies. They are limited, because an unauthenticated peer chooses the address that
   * they go to.
   */
  #extraReplies = 0;
  /** Addresses that recently rejected this member. */
  readonly refusers = new Set<string>();
  /** The reason for which the latest join failed. */
  #reported = '';
  #hasSharedAddress = false;

  constructor(private readonly context: ContactContext) {}

  get pending(): number {
    return this.#joins.size + this.#unverified.size;
  }

  isJoining(address: string): boolean {
    return this.#joins.has(address);
  }

  /**
   * Joins the process at an address. `ours`: the application or a seed supplied the address, so the flood limits do not
   * apply.
   */
  contact(address: string, done: Done = () => {}, ours = false): void {
    const { goRules, limits, random, self } = this.context;
    const waiting = this.#joins.get(address);
    if (sharesPart(address, self.address)) done(undefined, self.id);
    else if (waiting) {
      if (ours || waiting.callers.length < CALLERS_MAX) waiting.callers.push(done);
      else done(joinFailure(`a join to ${address} is already in progress`));
    } else if (!ours && this.pending >= limits.pendingContactsMax) {
      this.context.drop('contactsOverLimit', address);
      done(joinFailure('too many joins in progress (limits.pendingContactsMax)'));
    } else if (!ours && this.refusers.has(address)) done(joinFailure(`${address} recently rejected this member`, true));
    else {
      const join: Join = { address, seq: random.uint32(), callers: [done], alone: this.alone };
      this.#joins.set(address, join);
      const begin = (found: Found) => {
        if (found !== 'native') {
          this.#finish(join, found === 'go' ? undefined : found);
          return;
        }
        this.#request(join);
        this.#countDown(join, JOIN_TRIES);
      };
      if (goRules) goRules.contact(address, begin);
      else begin('native');
    }
  }

  /** Lets `joinTimeoutMs` pass in steps, so that a pause of this process uses up only one. */
  #countDown(join: Join, steps: number): void {
    const { context } = this;
    if (this.#joins.get(join.address) !== join) return;
    if (steps > 0) {
      context.schedule(context.timing.joinTimeoutMs / JOIN_TRIES, () => this.#countDown(join, steps - 1));
      return;
    }
    const why = `${join.address} did not respond; check that it can reach this member at ${context.self.address}, and that both use the same encryption key and codec`;
    // Once accepted we are a member, even if the table has not arrived yet.
    this.#finish(join, join.accepted ? undefined : joinFailure(why));
  }

  #request(join: Join): void {
    const { context } = this;
    const { address, seq } = join;
    if (this.#joins.get(address) !== join || join.accepted) return;
    context.send(address, { type: 'join', seq, from: context.self.id, record: toRecord(context.self, true) }, true);
    context.schedule(context.random.jitter(context.timing.joinTimeoutMs / JOIN_TRIES, 0.5), () => this.#request(join));
  }

  /** Fails the joins that are waiting for a reply from an unreachable address. */
  unreachable(address: string, why: string): void {
    this.context.conflicts.unreachable(address);
    for (const join of this.#joins.values()) {
      if (sharesPart(join.address, address) && !join.accepted) this.#finish(join, joinFailure(why));
    }
  }

  #finish(join: Join, error?: GossipError, code?: Reason): void {
    /**
     * How long to avoid a member that rejected us. Its version may change. Source: guess; retries this rare cost
     * nothing.
     */
    const REFUSED_MS = 300_000;
    const { address, accepted, callers } = join;
    if (this.#joins.get(address) !== join) return;
    this.#joins.delete(address);
    if (error) {
      const refused = error.code === 'ERR_JOIN_REJECTED';
      // A wrong clock may be corrected at any moment.
      const isForLong = refused && code !== WRONG_CLOCK;
      // That member may keep pinging us if it knew an earlier process at our address. Its pings must not each start a
      // join.
      if (isForLong && this.refusers.size < this.context.limits.pendingContactsMax) {
        this.refusers.add(address);
        this.context.schedule(REFUSED_MS, () => this.refusers.delete(address));
      }
      // While our clock is wrong, every join fails for the same reason: one warning is enough.
      const level = refused && error.message !== this.#reported ? 'warn' : 'debug';
      this.#reported = error.message;
      this.context.emit({ type: 'log', level, message: `joining ${address} failed: ${error.message}` });
    }
    for (const caller of callers) caller(error, accepted, code === SENDER_STARTING);
  }

  #joinOf(packet: NativePacket): Join | undefined {
    if ('seq' in packet) for (const join of this.#joins.values()) if (join.seq === packet.seq) return join;
    return undefined;
  }

  /**
   * Handles a packet with our own id: our join looped back, or another process has the id.
   * @returns whether it was one of these cases.
   */
  cameBack(packet: NativePacket): boolean {
    const join = this.#joinOf(packet);
    if (packet.type === 'join-reply' && join) {
      this.onJoinReply(packet);
      return true;
    }
    if (packet.type !== 'join' || join?.accepted) return false;
    if (join) {
      join.accepted = packet.from;
      this.#finish(join);
      return true;
    }
    const { conflicts, self } = this.context;
    // It may be a delayed packet from the previous process at our address.
    if (sharesPart(packet.record.address, self.address)) return false;
    conflicts.found(packet.record.address);
    this.#respond(packet, idInUse(self), self.address);
    return true;
  }

  onJoin(packet: JoinPacket): void {
    // The others consider us dead, so a joiner would find nobody through us.
    if (this.context.self.state === 'dead') return;
    const { from, record } = packet;
    if (sharesPart(record.address, this.context.self.address)) this.#warnOfSharedAddress(from);
    const [reason, code] = this.#refusal(from, record);
    const row = this.context.members.get(from);
    if (reason !== undefined || !row) this.#respond(packet, reason, undefined, code);
    else {
      this.context.conflicts.look(row, record.address, (other) => {
        this.#respond(packet, other && idInUse(row), other);
      });
    }
  }

  /**
   * Warns once that a joiner advertises our address. Our reply then comes back to us, or goes to whichever a load
   * balancer chooses.
   */
  #warnOfSharedAddress(id: MemberId): void {
    if (this.#hasSharedAddress) return;
    this.#hasSharedAddress = true;
    const problem = `the member ${id} advertises the same address as this one, ${this.context.self.address}`;
    const fix = 'set advertise (ISOGOSSIP_ADVERTISE) to an address of each member alone';
    this.context.emit({ type: 'log', level: 'warn', message: `${problem}; ${fix}` });
  }

  /**
   * Accepts a joiner, or rejects it if there is a `reason`. `idInUseAt` is the address of another live process with its
   * id.
   */
  #respond({ seq, from, record, extensions }: JoinPacket, reason = '', idInUseAt?: string, code = OTHER): void {
    if (reason) this.context.drop(isUnread(record) ? 'packetsNotDecoded' : 'joinsRejected', `${from}: ${reason}`);
    if (reason && !this.#hasExtraReply()) return;
    const verify = reason ? 0 : this.#verify(record);
    if (verify === undefined) return;
    const { hlc, nowMs } = this.context;
    const followed = hlc.followed(nowMs);
    this.context.send(
      record.address,
      {
        type: 'join-reply',
        seq,
        from: this.context.self.id,
        accepted: !reason,
        reason,
        verify,
        // A joiner with another codec could not decode the reply if it had metadata.
        record: toRecord(this.context.self, !isUnread(record)),
        // A joiner that cannot read extensions must still be able to read its refusal.
        extensions: extensions && {
          time: hlc.physical(nowMs),
          ...(!reason && followed > record.incarnation && { followed }),
          ...this.#formats(),
          ...(idInUseAt !== undefined && { idInUseAt }),
          ...(reason && { reason: code === OTHER && this.context.seeds.isStarting ? SENDER_STARTING : code }),
        },
      },
      true,
    );
  }

  /** Reserves one more reply to an unverified address, if the limit allows. The reservation lasts `joinTimeoutMs`. */
  #hasExtraReply(): boolean {
    if (this.#extraReplies >= this.context.limits.pendingContactsMax) return false;
    this.#extraReplies++;
    this.context.schedule(this.context.timing.joinTimeoutMs, () => this.#extraReplies--);
    return true;
  }

  /**
   * Waits for a joiner to ack our reply, which goes to the address that it advertises. This prevents amplification:
   * otherwise one small packet could direct the whole table to any address (43 kB for 1,000 members, by simulation).
   * @returns the sequence number to ack; `undefined` if we have just replied, or too many joiners are waiting.
   */
  #verify(record: MemberRecord): number | undefined {
    const { nowMs, timing } = this.context;
    const key = `${record.id} ${record.address}`;
    const waiting = this.#unverified.get(key);
    if (waiting) {
      this.context.count('joinsRepeated');
      waiting.record = record;
      // Our reply may have gone to a vanished machine whose name the joiner now has, so redial. Joiners never retry
      // sooner than this. Source: live; 16 pods return at other addresses 0.2 s after they vanished, and 5 of 12 joins
      // fail without this.
      if (nowMs - waiting.repliedMs < timing.joinTimeoutMs / JOIN_TRIES / 2 || !this.#hasExtraReply()) return undefined;
      waiting.repliedMs = nowMs;
      this.context.emit({ type: 'renew', address: record.address });
      return waiting.verify;
    }
    if (this.pending >= this.context.limits.pendingContactsMax) {
      this.context.drop('contactsOverLimit', record.id);
      return undefined;
    }
    this.context.count('joinsAccepted');
    const verify = this.context.pings.expectAck(record.id, timing.joinTimeoutMs, (alive) => {
      this.#unverified.delete(key);
      const row = alive && this.#met(joiner.record);
      // It may not know that we declared it dead. A ping says so, and the ack carries its refutation.
      if (row && row.state === 'dead') this.context.pings.verify(row, () => this.context.sync.sendAll(row));
      else if (row) this.context.sync.sendAll(row);
      if (alive) return;
      this.context.drop('joinersUnreachable', `${record.id} at ${record.address}`);
      this.context.observer?.unreachable(record);
    });
    const joiner: Joiner = { record, verify, repliedMs: nowMs };
    this.#unverified.set(key, joiner);
    return verify;
  }

  /**
   * Adds a member whose address is verified. That address overrides one from an earlier process with the same id and a
   * faster clock.
   */
  #met(record: MemberRecord): MemberRow | undefined {
    const row = this.context.members.merge(record, record.id);
    if (row) this.context.members.setAddress(row, record.address);
    return row;
  }

  #formats(): Pick<Extensions, 'codec' | 'codecFormat'> {
    const { codec } = this.context.config;
    return codec ? { codec: codec.name, codecFormat: true } : {};
  }

  /** Returns why we could not decode the data of the member that replied to our join, or `undefined`. */
  #otherFormat({ record, extensions = {} }: Extract<NativePacket, { type: 'join-reply' }>): string | undefined {
    if (isTooOld(record)) return tooOld(record.address);
    const { codec } = this.context.config;
    if (!codec) return undefined;
    const theirs = extensions.codec ?? record.otherCodec ?? codec.name;
    if (theirs !== codec.name && !extensions.codecFormat) return codecMismatch(codec.name, theirs);
    return isUnread(record) ? UNREADABLE_METADATA : undefined;
  }

  #refusal(from: MemberId, record: MemberRecord): [reason: string | undefined, code?: Reason] {
    if (record.id !== from || record.dialect !== 'native' || record.via)
      return ["the join request does not contain the sender's own record"];
    const { protocolVersion } = this.context.self;
    if (record.protocolVersion !== protocolVersion) {
      return [`incompatible protocol version: ${record.protocolVersion} != ${protocolVersion}`];
    }
    if (isTooOld(record)) return [tooOld('the joining member')];
    if (this.context.tooFarAhead(record.incarnation)) return [CLOCK_AHEAD_TEXT, WRONG_CLOCK];
    const other = otherCluster(this.context.self, record);
    if (other !== undefined) {
      // A member that we knew may have started again in another cluster.
      this.context.members.merge(record, from);
      return [other];
    }
    if (record.otherCodec) return [codecMismatch(record.otherCodec, this.context.config.codec?.name ?? '')];
    if (isUnread(record)) return [UNREADABLE_METADATA];
    // Another seed may have passed the joiner on already.
    const { members } = this.context;
    if (!isNativeServer(members.get(from)) && !members.hasRoom('server'))
      return ['the cluster is full (limits.membersMax)'];
    return [this.context.config.refuseVersion(record.applicationVersion)];
  }

  onJoinReply(packet: Extract<NativePacket, { type: 'join-reply' }>): void {
    const join = this.#joinOf(packet);
    if (!join || join.accepted || packet.record.id !== packet.from) {
      this.context.drop('repliesNobodyAskedFor', packet.from);
      return;
    }
    const mismatch = this.#otherFormat(packet);
    const refusal = mismatch ?? (packet.accepted ? this.#wrongClock(packet) : packet.reason);
    if (refusal !== undefined) {
      const { idInUseAt, reason } = packet.extensions ?? {};
      const code = packet.accepted ? WRONG_CLOCK : (reason ?? OTHER);
      this.#finish(join, joinFailure(refusal, true), mismatch === undefined || code === SENDER_STARTING ? code : OTHER);
      if (idInUseAt === undefined) return;
      this.context.conflicts.found(idInUseAt);
      // Joining the other process notifies it of the conflict.
      if (packet.from !== this.context.self.id) this.contact(idInUseAt);
      return;
    }
    join.accepted = packet.from;
    join.followed = packet.extensions?.followed;
    const row = this.#met(packet.record);
    if (row) this.context.send(row, { type: 'ack', seq: packet.verify, from: this.context.self.id, news: [] }, true);
    if (row?.state === 'dead') this.context.pings.verify(row);
  }

  /**
   * Compares our clock with that of the member that accepts us. If they are too far apart, one would reject the other's
   * updates.
   */
  #wrongClock({ record, extensions }: Extract<NativePacket, { type: 'join-reply' }>): string | undefined {
    const { context } = this;
    const time = extensions?.time;
    if ([record.incarnation, record.version, time ?? 0n].some((one) => context.tooFarAhead(one)))
      return CLOCK_BEHIND_TEXT;
    const isAhead = time !== undefined && context.aheadMs(time) < -context.apartMaxMs;
    return isAhead ? CLOCK_AHEAD_TEXT : undefined;
  }

  /**
   * Completes the joins that were waiting for this member's table, once the application sees its members.
   * @returns whether we were alone when one of them began.
   */
  viewArrived(from: MemberId): boolean {
    const ended = [...this.#joins.values()].filter(({ accepted }) => accepted === from);
    for (const join of ended) {
      // Not with the reply, where it would raise our cutoff for broadcasts above the ids of those that do not follow it.
      if (join.followed) this.context.learn(join.followed);
      this.context.arrivals.afterAll(() => this.#finish(join));
    }
    return ended.some(({ alone }) => alone);
  }

  get alone(): boolean {
    return this.context.members.peerCount === 0;
  }
}

const CLOCK_AHEAD_TEXT = "the joiner's clock is too far ahead";
const CLOCK_BEHIND_TEXT = "the joiner's clock is too far behind";
/** The reason to reject a peer whose metadata we cannot decode. */
const UNREADABLE_METADATA = 'metadata cannot be decoded; set the same codec option on all members';

function isUnread({ metadata, metadataBytes }: MemberRecord): boolean {
  return metadata === undefined && metadataBytes > 0;
}

function idInUse({ id, address }: MemberRow): string {
  return `the id ${id} is already in use by a live member at ${address}`;
}
