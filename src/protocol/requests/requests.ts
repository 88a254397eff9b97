/** Messages to one member, and requests with a deadline. Only the member that was asked can reply, and only while the request is open. */
import { GossipError, type GossipErrorCode } from '../../base/errors.js';
import type { MemberId } from '../../base/member-id.js';
import type { AddressedPacket, NativePacket, ReplyStatus } from '../../wire/packet.js';
import type { Context } from '../context.js';
import type { Input, Outgoing } from '../input.js';
import type { KnownMember } from '../membership/row.js';

/** A request of the application. */
export type RequestInput = Extract<Input, { type: 'request' }>;

interface PendingRequest {
  to: MemberId;
  /** The leaf's gateway: without it no reply can come back. */
  via: MemberId | undefined;
  ref: number;
  free: () => void;
  /** Of the deadline. */
  timer?: object | undefined;
}

/** What requests need of their machine, a member's or a leaf's. */
export interface RequestContext extends Pick<Context, 'limits' | 'nowMs' | 'count' | 'drop' | 'schedule' | 'timers'> {
  readonly self: KnownMember;
  readonly members: { get(id: MemberId): KnownMember | undefined; heard(id: MemberId): void };
  readonly timing: { readonly probeTimeoutMs: number };
  readonly history: { accept(sender: MemberId, messageId: bigint, direct: boolean): boolean };
  readonly capacity: Record<
    'outgoing' | 'incoming',
    { reserve(type: number, bytes: number): (() => void) | undefined }
  >;
  mint(): bigint;
  send(to: KnownMember, packet: NativePacket, reliable: boolean, ref?: number): void;
  emit(
    effect:
      | ({ type: 'message'; from: MemberId; tag: ''; direct: true; hops: 0 } & Outgoing)
      | ({ type: 'incoming-request'; exchange: number; from: MemberId } & Outgoing)
      | { type: 'settled'; ref: number; payload?: Uint8Array; error?: GossipError },
  ): void;
}

/** Sends the application's answer to the member that asked. */
type Asker = (status: ReplyStatus, payload: Uint8Array) => void;

/** The errors of requests that a member or its gateway could not answer. */
export const FAILURES: Record<Exclude<ReplyStatus, 'ok'>, [GossipErrorCode, string]> = {
  'no-handler': ['ERR_NO_HANDLER', 'has no handler for this type'],
  failed: ['ERR_HANDLER', 'failed to handle the request; see its log'],
  unreachable: ['ERR_UNREACHABLE', 'is leaving, or could not be reached by a gateway'],
  refused: ['ERR_REFUSED', 'cannot be reached: the gateway does not allow it'],
};

export class Requests {
  readonly #pending = new Map<bigint, PendingRequest>();
  #incoming = new Map<number, { asker: Asker; free: () => void }>();
  #exchange = 0;

  constructor(private readonly core: RequestContext) {}

  get pending(): number {
    return this.#pending.size;
  }

  isOpen({ messageId }: { messageId: bigint }): boolean {
    return this.#pending.has(messageId);
  }

  get incoming(): number {
    return this.#incoming.size;
  }

  send(input: Extract<Input, { type: 'send' }>): void {
    const row = this.target(input.to, input.ref);
    if (!row) return;
    this.core.count('messagesSent');
    this.pass(row, input);
  }

  protected pass(row: KnownMember, input: Extract<Input, { type: 'send' }>): void {
    this.core.send(row, { type: 'message', ...this.#addressed(row, input) }, input.reliable, input.ref);
  }

  #addressed(row: KnownMember, { messageType, payload }: Outgoing, messageId = this.core.mint()) {
    return { from: this.core.self.id, to: row.id, messageId, messageType, payload };
  }

  /** A request of the application; always ends in one `settled` effect. */
  request(input: RequestInput): void {
    const row = this.target(input.to, input.ref);
    if (!row) return;
    const free = this.core.capacity.outgoing.reserve(input.messageType, 0);
    if (!free) {
      this.core.count('requestsOverLimit');
      this.fail(
        input.ref,
        'ERR_OVERLOADED',
        'too many requests are waiting for a response (limits.pendingRequestsMax)',
      );
      return;
    }
    this.core.count('requestsSent');
    const messageId = this.core.mint();
    const pending: PendingRequest = { to: row.id, via: row.via, ref: input.ref, free };
    this.#pending.set(messageId, pending);
    pending.timer = this.ask(row, input, messageId);
  }

  /** @returns the timer of the deadline; `undefined` when the rules toward Go peers have one. */
  protected ask(row: KnownMember, input: RequestInput, messageId: bigint): object | undefined {
    this.core.send(row, { type: 'request', ...this.#addressed(row, input, messageId) }, true);
    // Not `input`, whose payload the timer would keep in memory.
    const { timeoutMs } = input;
    return this.core.schedule(timeoutMs, () => {
      this.#end(messageId, 'ERR_TIMEOUT', `${row.id} did not respond within ${timeoutMs} ms`);
    });
  }

  /** The member that a call is for. Without one the call has failed. */
  protected target(to: MemberId, ref: number): KnownMember | undefined {
    const row = this.core.members.get(to);
    if (!row || row === this.core.self || row.state === 'dead') {
      this.fail(ref, 'ERR_UNKNOWN_MEMBER', `${to} is not a live member, or is this member itself`);
    } else if (row.state === 'leaving') this.fail(ref, 'ERR_UNREACHABLE', `${to} has left`);
    else return row;
    return undefined;
  }

  protected fail(ref: number, code: GossipErrorCode, text: string): void {
    this.core.emit({ type: 'settled', ref, error: new GossipError(code, text) });
  }

  protected take(messageId: bigint): PendingRequest | undefined {
    const pending = this.#pending.get(messageId);
    if (!pending) return undefined;
    this.#pending.delete(messageId);
    pending.free();
    this.core.timers.cancel(pending.timer);
    return pending;
  }

  #end(messageId: bigint, code: 'ERR_TIMEOUT' | 'ERR_UNREACHABLE', text: string): void {
    const pending = this.take(messageId);
    if (pending) this.fail(pending.ref, code, text);
  }

  /** The application cancels a request. A late reply will be dropped. */
  cancel(ref: number): void {
    for (const [messageId, pending] of this.#pending) if (pending.ref === ref) this.take(messageId);
  }

  /** A member's state has changed. A member that is gone does not answer any more, and neither do its leaves. */
  changed(row: KnownMember): void {
    if (row.state === 'dead') this.unreachable(row, 'declared dead');
    if (row.state !== 'leaving') return;
    // Answers that it sent before it left may still be on their way.
    this.core.schedule(this.core.timing.probeTimeoutMs, () => {
      if (row.state === 'leaving') this.unreachable(row, 'it has left');
    });
  }

  /** A member is gone or cannot be reached: its open requests fail. */
  unreachable(row: KnownMember, why: string): void {
    for (const [messageId, { to, via }] of this.#pending) {
      // A leaf that has moved to another gateway answers through that one.
      if (to === row.id || (via === row.id && this.core.members.get(to)?.via === via))
        this.#end(messageId, 'ERR_UNREACHABLE', `${row.id} at ${row.address}: ${why}`);
    }
  }

  receive(packet: AddressedPacket): void {
    const { from, messageId } = packet;
    if (packet.type === 'message') this.deliver(from, messageId, packet);
    else if (packet.type === 'reply') this.onReply(packet);
    else {
      this.hear(from, messageId, packet, (status, payload) => {
        const { members, self } = this.core;
        const row = members.get(from);
        if (row) this.core.send(row, { type: 'reply', from: self.id, to: from, messageId, status, payload }, true);
      });
    }
  }

  /** Delivers a message to the application, once. */
  deliver(from: MemberId, messageId: bigint, { messageType, payload }: Outgoing): void {
    if (!this.core.history.accept(from, messageId, true)) return;
    this.core.members.heard(from);
    this.core.count('messagesDelivered');
    this.core.emit({ type: 'message', from, messageType, payload, tag: '', direct: true, hops: 0 });
  }

  /** Passes a request to the application, once. @returns whether it will be answered. */
  hear(from: MemberId, messageId: bigint, { messageType, payload }: Outgoing, asker: Asker): boolean {
    const free = this.core.capacity.incoming.reserve(messageType, payload.length);
    if (!free) this.core.drop('incomingRequestsOverLimit', from);
    if (!free || !this.core.history.accept(from, messageId, true)) {
      free?.();
      return false;
    }
    this.core.members.heard(from);
    this.core.count('requestsReceived');
    const exchange = ++this.#exchange;
    this.#incoming.set(exchange, { asker, free });
    this.core.emit({ type: 'incoming-request', exchange, from, messageType, payload });
    return true;
  }

  reply(exchange: number, status: ReplyStatus, payload: Uint8Array): void {
    const request = this.#incoming.get(exchange);
    if (!request) return;
    this.#incoming.delete(exchange);
    if (!this.#incoming.size) this.#incoming = new Map();
    request.free();
    request.asker(status, payload);
  }

  onReply(packet: Extract<NativePacket, { type: 'reply' }>): void {
    const pending = this.#pending.get(packet.messageId);
    if (!pending || pending.to !== packet.from) {
      this.core.drop('repliesNobodyAskedFor', packet.from);
      return;
    }
    this.take(packet.messageId);
    this.core.members.heard(packet.from);
    if (packet.status === 'ok') {
      this.core.emit({ type: 'settled', ref: pending.ref, payload: packet.payload });
      return;
    }
    const [code, why] = FAILURES[packet.status];
    const error = new GossipError(code, `${packet.from} ${why}`);
    // The payload of a failed request may give the reason.
    const reason = packet.status === 'failed' && packet.payload.length > 0 && { payload: packet.payload };
    this.core.emit({ type: 'settled', ref: pending.ref, error, ...reason });
  }
}
