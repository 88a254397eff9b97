/**
 * Both ends of a simulated leaf's connection, in place of real sockets and sessions. The gateway's end accepts every
 * leaf, because admission is not part of the protocol.
 */

import { GossipError } from '../base/errors.js';
import type { MemberId } from '../base/member-id.js';
import { NO_METADATA } from '../base/metadata.js';
import type { Effect } from '../protocol/effect.js';
import type { Input } from '../protocol/input.js';
import type { GatewayConfig } from '../protocol/leaf-host/gateway-rules.js';
import type { LeafEvent } from '../protocol/leaf-host/leaf-host.js';
import type { NativePacket } from '../wire/packet.js';
import type { Line, LineEnd, LinePlace } from './line.js';
import type { SimulatedGatewayOptions } from './options.js';
import type { SimulatedTransport } from './transport.js';

/** The member that an end belongs to. */
export interface EndOwner extends LinePlace {
  readonly transport: SimulatedTransport;
  input(input: Input): void;
  encode(packet: NativePacket): Uint8Array;
  encodeForMany(packet: NativePacket): Uint8Array;
  /** Decodes a frame; `undefined` when that fails. */
  open(frame: Uint8Array): NativePacket | undefined;
  indexOf(id: MemberId): number;
}

/** A leaf is slow when its queue exceeds the limit divided by this. Source: as a real gateway's sessions. */
const SLOW_SHARE = 16;
const QUEUE_BYTES_MAX = 4 * 1024 * 1024;
/** The limits that are announced to leaves. Source: a real gateway's defaults. */
const TERMS = {
  messages: 200,
  bytes: QUEUE_BYTES_MAX,
  payloadBytesMax: 1024 * 1024,
  metadataBytesMax: 16 * 1024,
  payloadOption: 'payloadBytesMax',
  frameBytesMax: 2 ** 32 - 1,
  burst: { messages: 400, bytes: 2 * QUEUE_BYTES_MAX },
};

/** The leaf's end. */
export class LeafEnd {
  /** By address. `line` is missing while it is dialled. A leaf that changes its gateway has two for a while. */
  readonly #lines = new Map<string, { line?: Line }>();

  constructor(private readonly owner: EndOwner) {}

  attach({ to, packet }: Extract<Effect, { type: 'attach' }>): void {
    this.disconnect(to);
    const { owner } = this;
    const { life } = owner;
    const own: { line?: Line } = {};
    this.#lines.set(to, own);
    const isNow = () => this.#lines.get(to) === own && owner.life === life;
    const now = (input: Input) => {
      if (isNow()) owner.input(input);
    };
    const end: LineEnd = {
      frame(frame) {
        const arrived = owner.open(frame);
        if (arrived) now({ type: 'packet', packet: arrived, source: { address: to, reliable: true } });
      },
      closed: () => now({ type: 'disconnected', address: to }),
    };
    // `#2` marks a second connection to the same gateway.
    owner.transport.dial(owner, to.replace('#2', ''), end, (result) => {
      owner.whenAwake(() => {
        if (result instanceof GossipError) {
          now({ type: 'send-failed', address: to, reliable: true, error: result });
        } else if (isNow()) {
          own.line = result;
          result.send(owner, owner.encode(packet));
        } else result.close(owner);
      });
    });
  }

  send(to: string, packet: NativePacket): void {
    this.#lines.get(to)?.line?.send(this.owner, this.owner.encode(packet));
  }

  disconnect(address: string): void {
    this.#lines.get(address)?.line?.close(this.owner);
    this.#lines.delete(address);
  }

  /** Cuts all connections. Both sides notice. */
  cut(): void {
    for (const { line } of this.#lines.values()) line?.cut();
  }
}

/** The gateway's end of its leaves' connections. */
export class GatewayEnd {
  readonly #lines = new Map<number, { line: Line; slow: boolean }>();
  #last = 0;

  constructor(
    private readonly owner: EndOwner,
    readonly url: string,
    readonly options: SimulatedGatewayOptions,
  ) {}

  get config(): GatewayConfig {
    const { pingIntervalMs = 5000, batchMs = 100, resumeMs = 60_000 } = this.options;
    return { url: this.url, pingIntervalMs, batchMs, resumeMs };
  }

  get size(): number {
    return this.#lines.size;
  }

  accept(line: Line): LineEnd {
    const session = ++this.#last;
    this.#lines.set(session, { line, slow: false });
    let attached = false;
    return {
      frame: (frame) => {
        const packet = this.owner.open(frame);
        if (!packet) return;
        if (attached) this.#event({ kind: 'packet', session, packet });
        else if (packet.type === 'attach') this.#attach(session, packet);
        attached ||= packet.type === 'attach';
      },
      closed: () => {
        this.#lines.delete(session);
        this.#event({ kind: 'closed', session });
      },
      drained: () => this.#drained(session),
    };
  }

  #attach(session: number, packet: Extract<NativePacket, { type: 'attach' }>): void {
    const { record, hidden, fingerprint, members } = packet;
    const { owner, options } = this;
    const { sees } = options;
    const leaf = owner.indexOf(record.id);
    this.#event({
      kind: 'attach',
      session,
      record: { ...record, metadata: record.metadata ?? NO_METADATA },
      isProven: true,
      hidden,
      fingerprint,
      members,
      sees: sees && ((id) => id === record.id || sees(leaf, owner.indexOf(id))),
      terms: TERMS,
      queueBytesMax: this.#queueBytesMax,
    });
  }

  get #queueBytesMax(): number {
    return this.options.queueBytesMax ?? QUEUE_BYTES_MAX;
  }

  send(sessions: readonly number[], packet: NativePacket): void {
    const { owner } = this;
    const frame = owner.encodeForMany(packet);
    for (const session of sessions) {
      const found = this.#lines.get(session);
      if (!found) continue;
      const queued = found.line.queuedBytes(owner) + frame.length;
      if (queued > this.#queueBytesMax) {
        this.#soon({ kind: 'expel', session, why: 'slow', reason: 'the leaf reads too slowly' });
        continue;
      }
      found.line.send(owner, frame);
      if (found.slow || queued <= this.#queueBytesMax / SLOW_SHARE) continue;
      found.slow = true;
      this.#soon({ kind: 'slow', session, slow: true });
    }
  }

  #drained(session: number): void {
    const found = this.#lines.get(session);
    if (!found?.slow || found.line.queuedBytes(this.owner) > this.#queueBytesMax / SLOW_SHARE) return;
    found.slow = false;
    this.#soon({ kind: 'slow', session, slow: false });
  }

  close(session: number): void {
    this.#lines.get(session)?.line.close(this.owner);
    this.#lines.delete(session);
  }

  /** A new process does not have the connections of the former one. */
  restart(): void {
    this.#lines.clear();
  }

  #event(event: LeafEvent): void {
    this.owner.input({ type: 'leaf', event });
  }

  /** Delivers an event to the core after its current call returns. */
  #soon(event: LeafEvent): void {
    const { life } = this.owner;
    this.owner.transport.at(0, () => {
      if (this.owner.life === life) this.#event(event);
    });
  }
}
