/**
 * Keeps a leaf's outgoing messages until another member has confirmed them, also while there is no gateway or the send
 * window is full. Unconfirmed messages are resent to the next gateway with the same ids, so that recipients can drop
 * duplicates.
 */

import { CallWindow } from '../../base/call-window.js';
import { DENIED_TEXT, GossipError, type GossipErrorCode } from '../../base/errors.js';
import { type MemberId, OWN_GATEWAY } from '../../base/member-id.js';
import { notRun } from '../../base/not-run.js';
import { frameTooLarge, isNearFrame, payloadTooLarge } from '../../base/payload-limit.js';
import { WRONG_CLOCK } from '../../base/reasons.js';
import { USER_CHANGED_TEXT } from '../../base/reconnect.js';
import { isModuleType, readNamed } from '../../messages/message-types.js';
import type { LeafTerms, NativePacket } from '../../wire/packet.js';
import type { LeafConfig } from '../config.js';
import type { Input, Packet } from '../input.js';
import { FAILURES, type RequestContext, type RequestInput, type Requests } from '../requests/requests.js';
import { isRefusal } from '../requests/unreachable.js';

interface OutboxContext extends RequestContext {
  readonly config: LeafConfig;
  readonly requests: Requests;
  readonly isCurrent: boolean;
  /** The gateway that sent the latest complete member list. */
  readonly gateway: MemberId;
  /** A gateway has admitted the leaf, and its member list has not arrived yet. */
  readonly awaitsList: boolean;
  readonly clock: { readonly isFarBehind: boolean };
  isUrgent(call: Call): boolean;
}

/** A call of the application that needs a gateway. */
type Call = Extract<Input, { type: 'broadcast' | 'send' | 'request' | 'reply' }>;

interface Item {
  call: Call;
  readonly sinceMs: number;
  /** The leaf's gateway at the time of the call. */
  readonly via: MemberId | undefined;
  /** Built when it is first sent, because message ids contain the cluster's time, which comes from the gateway. */
  packet?: Packet | undefined;
  /** The call's timeout. */
  timer?: object;
  /** It was made after `reconnect()`, for the user of the next connection. */
  isForNextUser: boolean;
  /**
   * It would have left on this connection, but waits for the gateway's time. That time must not withdraw it, or later
   * calls would overtake a store's write.
   */
  isCleared?: boolean;
  /** It was sent on an earlier connection, so it may have been handled whatever this gateway says. */
  isResent?: boolean;
}

/** The most calls that may wait to be sent. Source: guess, what a page sends in a minute offline. */
const WAITING_MAX = 256;
/** Their payloads may total this many times `limits.sendQueueBytesMax`: 64 MiB by default. */
const WAITING_QUEUES = 4;
/** The deadline for a confirmation. Source: members reject ids older than 120 s, less a margin for transit. */
const CONFIRMED_MS = 90_000;
const MISDATED_TEXT =
  "the gateway refused the message for its time: this leaf's clock stopped in a sleep, or was wrong";

export class LeafOutbox {
  readonly #window = new CallWindow<Item>(({ call }) => call.payload.length);
  /** The latest gateway's limits. */
  terms: LeafTerms | undefined;
  /** The packet that `Requests` built for the latest call. */
  made: Packet | undefined;
  /** `reconnect()` was called, and no gateway has admitted the leaf since. */
  isLoggingIn = false;
  /** The received requests up to this number were meant for an earlier user. */
  #formerExchange = 0;
  #isLeaving = false;
  /** The call that settles when these others have ended. */
  #drain: { readonly ref: number; readonly items: Set<Item> } | undefined;

  /** @param say - sends a packet to the gateway. */
  constructor(
    private readonly core: OutboxContext,
    private readonly say: (packet: Packet) => void,
  ) {}

  get size(): number {
    return this.#window.sent.size + this.#window.waiting.size;
  }

  /** Whether any sent packet is unconfirmed. */
  get isOpen(): boolean {
    return this.#window.sent.size > 0;
  }

  /** Whether the response of a handler is unconfirmed. */
  get hasResponse(): boolean {
    return this.#window.calls.some(({ call }) => call.type === 'reply' && !isRefusal(call));
  }

  /** Sends a call, or queues it until a gateway can take it. A request waits until its deadline at most. */
  add(call: Call): void {
    const { core } = this;
    const item: Item = { call, sinceMs: core.nowMs, via: core.self.via, isForNextUser: this.isLoggingIn };
    // The number of responses is bounded by `limits.incomingRequestsMax`.
    const callsMax = call.type === 'reply' ? Number.POSITIVE_INFINITY : WAITING_MAX;
    if (this.#window.overflows(item, callsMax, WAITING_QUEUES * core.limits.sendQueueBytesMax)) {
      core.drop('waitingOverLimit', call.type);
      const why = 'too many messages or bytes are queued for the gateway; await each call before sending more';
      if (!this.#reject(item, 'ERR_OVERLOADED', why)) return;
    }
    this.#window.add(item);
    if (call.type === 'request') {
      this.#endAfter(item, call.timeoutMs, `the request could not be sent to a gateway within ${call.timeoutMs} ms`);
    }
    this.flow();
  }

  /**
   * Fails a call. A response is replaced by an empty error response, which ends the request on both sides.
   * @returns whether the item must still be sent.
   */
  #reject(item: Item, code: GossipErrorCode, why: string): boolean {
    const { call, packet } = item;
    if (call.type !== 'reply') {
      // Without its packet, a request is ours to settle.
      item.packet = undefined;
      if (packet && call.type === 'request') this.core.requests.cancel(call.ref);
      this.#end(item, code, why);
      return false;
    }
    const failure = { status: 'failed', payload: new Uint8Array() } as const;
    item.call = { ...call, ...failure };
    if (packet?.type === 'reply') item.packet = { ...packet, ...failure };
    return true;
  }

  /** Cancels a call, unless it was already sent. */
  cancel(ref: number): void {
    for (const item of this.#window.calls) if (refOf(item) === ref && !item.packet) this.#remove(item);
  }

  /** The calls so far belong to the last admitted user, and later ones to the next. */
  setLoggingIn(isLoggingIn: boolean): void {
    this.isLoggingIn = isLoggingIn;
    for (const item of this.#window.calls) item.isForNextUser = false;
  }

  /** Fails what belongs to the previous user, including the responses of handlers that still run. */
  changeUser(): void {
    const { requests } = this.core;
    this.#formerExchange = requests.lastExchange;
    requests.failAll('the user changed');
    this.refuse(USER_CHANGED_TEXT, (item) => !item.isForNextUser);
  }

  /** Fails the messages and requests that match, or all. Modules take `ERR_REFUSED` for a mistake in `expose`. */
  refuse(why: string, matches = (_: Item) => true): void {
    for (const item of this.#window.calls.filter(matches)) {
      const { call } = item;
      if (call.type !== 'reply')
        this.#end(item, isModuleType(call.messageType) ? 'ERR_UNREACHABLE' : 'ERR_REFUSED', why);
    }
  }

  /** Starts on a new connection. All unconfirmed packets will be resent, except requests that have ended meanwhile. */
  begin(terms: LeafTerms): void {
    this.terms = terms;
    this.setLoggingIn(false);
    for (const item of this.#window.calls) item.isCleared = false;
    const { requests } = this.core;
    for (const item of this.#window.calls) {
      item.isResent ||= !!item.packet;
      if (item.packet?.type === 'request' && !requests.resend(item.packet)) this.#remove(item);
    }
    this.#window.restart(this.#window.calls);
  }

  /** Settles `ref` when the calls so far have been confirmed or have failed. There must be one. */
  drain(ref: number): void {
    this.#drain = { ref, items: new Set(this.#window.calls) };
  }

  /** Sends everything at once, because the leaf closes. No confirmation can arrive any more, so the calls fail. */
  flush(): void {
    this.#isLeaving = true;
    this.flow();
  }

  /**
   * Sends as much as the gateway's window allows. After a long sleep, calls wait for the gateway's time.
   * @param onlyResends - the member list has not arrived. Packets that were sent before need none, and their timeouts
   *   may end before the replay that is ahead of it.
   */
  flow(onlyResends = false): void {
    const { core, terms } = this;
    const { isFarBehind } = core.clock;
    while (terms && (onlyResends || core.isCurrent)) {
      const urgent = this.#nextUrgent();
      const item = urgent ?? this.#window.next;
      if (!item || (onlyResends && !item.packet)) return;
      if (!item.packet && isForGateway(item.call) && core.awaitsList && !this.#isLeaving) return;
      if (isFarBehind && !urgent && !this.#isLeaving) {
        for (const held of this.#window.waiting.keys()) held.isCleared = !isWithdrawn(held);
        return;
      }
      if (isWithdrawn(item)) {
        this.#end(item);
        continue;
      }
      if (item.call.type === 'reply' && item.call.exchange <= this.#formerExchange)
        this.#reject(item, 'ERR_REFUSED', '');
      const { call } = item;
      if (call.payload.length > terms.payloadBytesMax) {
        this.#rejectForSize(
          item,
          payloadTooLarge(call.type, call.payload.length, terms.payloadBytesMax, terms.payloadOption),
        );
        continue;
      }
      if (!this.#isLeaving && !this.#window.hasRoom(item, terms, item === urgent)) return;
      if (!item.packet) {
        item.packet = this.#packetOf(item);
        this.#endAfter(item, CONFIRMED_MS, `no member confirmed the message within ${CONFIRMED_MS} ms`);
      }
      if (item.packet && this.#exceedsFrame(item.packet as NativePacket, call.payload.length)) {
        this.#rejectForSize(item, frameTooLarge(call.type, call.payload.length));
        continue;
      }
      if (item.packet) {
        this.#window.send(item);
        this.say(item.packet);
      } else this.#remove(item);
    }
  }

  #exceedsFrame(packet: NativePacket, payloadBytes: number): boolean {
    const bytesMax = this.terms?.frameBytesMax ?? Infinity;
    return (
      payloadBytes > 0 && isNearFrame(payloadBytes, bytesMax) && (this.core.config.frameBytes?.(packet) ?? 0) > bytesMax
    );
  }

  #rejectForSize(item: Item, why: string): void {
    if (this.#reject(item, 'ERR_TOO_LARGE', why)) this.core.drop('messagesNotSent', why);
  }

  /** Lock calls go first, so that a lease does not expire behind a long upload. */
  #nextUrgent(): Item | undefined {
    for (const item of this.#window.waiting.keys()) {
      if (this.core.isUrgent(item.call)) return item;
    }
    return undefined;
  }

  /** Builds the packet for a call. @returns `undefined` if the call has failed. */
  #packetOf(item: Item): Packet | undefined {
    const { core } = this;
    const { call } = item;
    const { requests, self } = core;
    if (call.type === 'request') this.#request(item, call);
    else if (call.type === 'reply') requests.reply(call.exchange, call.status, call.payload);
    else if (call.type === 'send') requests.send(call);
    else {
      core.count('broadcastsSent');
      return { ...call, from: self.id, origin: self.id, messageId: core.mint(), hops: 0 };
    }
    const { made } = this;
    this.made = undefined;
    return made;
  }

  /** Starts a request. Its packet keeps the recipient when it is resent, so it cannot run at two gateways. */
  #request(item: Item, call: RequestInput): void {
    const { core } = this;
    const to = isForGateway(call) ? core.gateway : call.to;
    const row = core.members.get(to);
    if (!row && isForGateway(call)) this.#end(item, 'ERR_REFUSED', "the gateway's policy.see hides it from this leaf");
    else if (to === item.via && to !== core.self.via && (!row || row.state === 'dead'))
      this.#end(item, 'ERR_UNREACHABLE', `${to} is no longer the gateway of this leaf`);
    else core.requests.request({ ...call, to, timeoutMs: item.sinceMs + call.timeoutMs - core.nowMs });
  }

  /** Handles a confirmation: other members have the first `count` packets of this connection. */
  taken(count: number): void {
    for (const [item, { place }] of this.#window.sent) {
      if (place > count) break;
      this.#end(item);
    }
    this.flow();
  }

  /**
   * Fails a message that the gateway refused or could not deliver.
   * @returns false if the reply is the response to a request.
   */
  failed({ messageId, status, payload }: Extract<Packet, { type: 'reply' }>): boolean {
    if (status === 'ok') return false;
    const item = this.#window.calls.find(
      ({ packet }) => packet && 'messageId' in packet && packet.messageId === messageId,
    );
    if (!item) return false;
    if (status === 'unreachable' && payload[0] === WRONG_CLOCK) {
      this.#reject(item, 'ERR_UNREACHABLE', MISDATED_TEXT);
      return true;
    }
    if (refOf(item) === undefined) return false;
    const [code, why] = FAILURES[status];
    const { call } = item;
    const type = 'messageType' in call ? readNamed(call.messageType, call.payload)?.key : undefined;
    this.#end(
      item,
      code,
      status === 'refused' ? `type ${JSON.stringify(type)} ${DENIED_TEXT}` : `the recipient ${why}`,
    );
    return true;
  }

  /** Sets or replaces the timeout of a call. */
  #endAfter(item: Item, ms: number, why: string): void {
    const { core } = this;
    core.timers.cancel(item.timer);
    item.timer = core.schedule(ms, () => this.#end(item, 'ERR_TIMEOUT', why));
  }

  #end(item: Item, code?: GossipErrorCode, why = ''): void {
    this.#remove(item);
    const ref = refOf(item);
    if (ref === undefined) return;
    const error = code && new GossipError(code, why);
    this.core.emit({ type: 'settled', ref, error: error && !item.packet && !item.isResent ? notRun(error) : error });
  }

  #remove(item: Item): void {
    this.core.timers.cancel(item.timer);
    this.#window.remove(item);
    const drain = this.#drain;
    if (drain?.items.delete(item) && drain.items.size === 0) this.core.emit({ type: 'settled', ref: drain.ref });
  }
}

function isForGateway(call: Call): boolean {
  return call.type === 'request' && call.to === OWN_GATEWAY;
}

function isWithdrawn({ call, isCleared }: Item): boolean {
  return !isCleared && call.type !== 'reply' && call.isWithdrawn?.() === true;
}

/**
 * The ref of the call, if the outbox settles it. A request that was sent is settled by its response or its deadline.
 */
function refOf({ call, packet }: Item): number | undefined {
  return 'ref' in call && !(packet && call.type === 'request') ? call.ref : undefined;
}
