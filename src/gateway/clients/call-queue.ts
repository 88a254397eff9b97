/**
 * The packets of one channel session that wait for the limits of their connection or user, or for a result. They wait
 * instead of being dropped, and the client's window bounds their number.
 */
import { isRead } from '../../subscriptions/calls.js';
import type { CallPacket, ToGateway } from '../../wire/client-packets.js';
import type { UserLimits } from '../admission.js';
import { type Account, EXCESS_BYTES_MAX, Intake, type Job } from '../limits/accounts.js';
import type { Allowance } from '../limits/allowance.js';

/** What the queue needs of its session. */
interface QueueOwner {
  readonly account: Account;
  readonly limits: UserLimits;
  /** The subscribers that a packet will reach. */
  receivers(packet: ToGateway): number;
  /** @returns whether it calls `release` itself, when no callback or handler has the packet's data any more. */
  start(packet: ToGateway, release: () => void): boolean;
  /** Starts the read of a stream, which waits for no rate. */
  read(packet: Extract<ToGateway, { kind: 'request' }>): void;
  /** Fails a call, because too many of its user's are waiting. */
  refuseOverload(packet: CallPacket): void;
}

function payloadBytes(packet: ToGateway): number {
  return 'payload' in packet ? packet.payload.length : 0;
}

export class CallQueue {
  readonly #intake: Intake;
  /** Requests have their own queue, so they block no other packet. */
  #requestIntake: Intake | undefined;
  #refusals: Intake | undefined;
  /** By subscription: a presence state that waits. */
  states: Map<number, Uint8Array | undefined> | undefined;
  /** Packets that wait or have no result yet, and the bytes of their payloads. */
  #open = 0;
  #openBytes = 0;

  constructor(
    private readonly owner: QueueOwner,
    readonly allowance: Allowance,
  ) {
    this.#intake = new Intake(owner.account);
  }

  get isEmpty(): boolean {
    return this.#open === 0;
  }

  get #nowMs(): number {
    return this.owner.account.all.options.clock.now();
  }

  /** Counts a packet that has arrived. @returns false if the client is far above its terms. */
  open(packet: ToGateway, hasStreams: boolean): boolean {
    const { messages, bytes } = this.allowance.terms;
    // Presence, pings and unsubscribes come on top of the window of calls.
    const openMax = (hasStreams ? 5 : 4) * messages + 2 * this.owner.limits.channelsMax;
    if (++this.#open > openMax || this.#openBytes > 2 * bytes) return false;
    this.#openBytes += payloadBytes(packet);
    return true;
  }

  /** A packet has got its result, or needs none. */
  close(packet?: ToGateway): void {
    this.#open--;
    if (packet) this.#openBytes -= payloadBytes(packet);
  }

  /** Starts a packet when the limits allow it. @returns false if even its refusal cannot wait. */
  add(packet: ToGateway, bytes: number): boolean {
    const { account } = this.owner;
    if (this.#needsNoTurn(packet, bytes)) this.close();
    else if (account.excessBytes >= EXCESS_BYTES_MAX) return false;
    else if ('call' in packet && account.excessBytes >= 0) this.#refuse(packet);
    else if (packet.kind !== 'request') this.#intake.add(this.#job(packet, bytes));
    else if (isRead(packet)) this.owner.read(packet);
    else {
      this.#requestIntake ??= new Intake(account);
      this.#requestIntake.add(this.#job(packet, bytes));
    }
    return true;
  }

  /** Calls `start` when the packets so far have started. */
  afterWaiting(start: () => void): void {
    const afterMessages = () => this.#intake.add({ bytes: 0, start });
    (this.#requestIntake ?? this.#intake).add({ bytes: 0, start: afterMessages });
  }

  /** Drops the packets that wait. */
  clear(): void {
    for (const intake of [this.#intake, this.#requestIntake, this.#refusals]) intake?.clear();
  }

  #needsNoTurn(packet: ToGateway, bytes: number): boolean {
    if (packet.kind === 'ping' || packet.kind === 'pong') return this.allowance.takeControl(bytes, this.#nowMs);
    if (packet.kind !== 'presence') return false;
    // Presence has no window, so only the latest state waits.
    this.states ??= new Map();
    const isWaiting = this.states.has(packet.subscription);
    this.states.set(packet.subscription, packet.state);
    return isWaiting && this.allowance.take(bytes, this.#nowMs);
  }

  /** Refusals are rate-limited too. Otherwise a client could retry its calls at any speed. */
  #refuse(packet: CallPacket): void {
    this.#openBytes -= payloadBytes(packet);
    const empty = 'payload' in packet ? { ...packet, payload: new Uint8Array() } : packet;
    this.#refusals ??= new Intake(this.owner.account);
    this.#refusals.add({
      bytes: 0,
      take: () => this.allowance.take(0, this.#nowMs),
      // A closure would retain the payload.
      start: this.owner.refuseOverload.bind(this.owner, empty),
    });
  }

  #job(packet: ToGateway, bytes: number): Job {
    const { kind } = packet;
    const { owner, allowance } = this;
    const isSent = kind === 'publish' || kind === 'presence' || kind === 'subscribe';
    return {
      bytes,
      payload:
        'payload' in packet && packet.payload.length <= owner.limits.payloadBytesMax ? packet.payload : undefined,
      holds: kind === 'request' ? kind : kind === 'publish' ? 'message' : undefined,
      isLight: kind === 'publish' || kind === 'presence',
      receivers: isSent ? () => owner.receivers(packet) : undefined,
      take: () => allowance.take(Math.min(bytes, allowance.terms.bytes), this.#nowMs),
      start: (release) => {
        if (!owner.start(packet, release)) release();
      },
    };
  }
}
