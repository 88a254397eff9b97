/**
 * The requests between rings (docs/protocol.md). They have a binary header, so that an
 * application's request passes through unchanged and is encoded and decoded only once.
 */
import { perMember } from '../../cluster/module-host.js';
import type { Cluster, Member } from '../../index.js';
import { RING_TYPE } from '../wire-types.js';

/** `call` carries an application's request. The other two are explained in `peers.ts`. */
const KINDS = ['call', 'hello', 'leaving'] as const;
const HEADER_BYTES = 7;
const EMPTY = new Uint8Array();

/** The response to `hello` of a member that is leaving. The response of any other member is empty. */
export const IS_LEAVING = 1;

/** An encoded request of the application. */
export interface Encoded {
  readonly messageType: number;
  readonly payload: Uint8Array;
}

/** A request that another member's ring has sent. Call exactly one of its functions. */
export interface RingRequest {
  readonly kind: (typeof KINDS)[number];
  readonly slot: number;
  readonly from: Member;
  respond(payload?: Uint8Array): void;
  /** The caller gets `ERR_REFUSED`. */
  refuse(): void;
  /** Passes a `call` to the application's handler, which responds. */
  run(): void;
}

type Receivers = Map<string, (request: RingRequest) => void>;

/** Sends and receives the requests of the ring of one tag. */
export class RingWire {
  readonly #tag: Uint8Array;

  constructor(
    private readonly cluster: Cluster,
    private readonly tag: string,
  ) {
    this.#tag = new TextEncoder().encode(tag);
  }

  /** @returns a function that stops receiving. */
  listen(receive: (request: RingRequest) => void): () => void {
    const receivers = perMember(this.cluster, 'rings', () => listen(this.cluster));
    receivers.set(this.tag, receive);
    return () => void receivers.delete(this.tag);
  }

  /** Adds the ring's header to a request of the application, or creates a request without one. */
  wrap(kind: RingRequest['kind'], slot = 0, inner: Encoded = { messageType: 0, payload: EMPTY }): Encoded {
    const payload = new Uint8Array(HEADER_BYTES + this.#tag.length + inner.payload.length);
    const view = new DataView(payload.buffer);
    view.setUint8(0, KINDS.indexOf(kind));
    view.setUint16(1, slot);
    view.setUint16(3, inner.messageType);
    view.setUint16(5, this.#tag.length);
    payload.set(this.#tag, HEADER_BYTES);
    payload.set(inner.payload, HEADER_BYTES + this.#tag.length);
    return { messageType: RING_TYPE, payload };
  }

  /** @returns the encoded response. @throws GossipError as `cluster.request` does. */
  async send(to: string, request: Encoded, timeoutMs: number, signal?: AbortSignal): Promise<Uint8Array> {
    const { shell } = this.cluster;
    return shell.call((ref) => ({ type: 'request', to, ...request, timeoutMs, ref }), signal) as Promise<Uint8Array>;
  }
}

function listen(cluster: Cluster): Receivers {
  const { shell } = cluster;
  const receivers: Receivers = new Map();
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  shell.answers.interceptors.set(RING_TYPE, (effect, from) => {
    const { exchange, payload: bytes } = effect;
    const reply = (status: 'ok' | 'refused' | 'no-handler', payload: Uint8Array = EMPTY) =>
      void shell.input({ type: 'reply', exchange, status, payload });
    // A wrapped request of a leaf would bypass its gateway's check of request types.
    if (from.via || bytes.length < HEADER_BYTES) return reply('no-handler');
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    const kind = KINDS[view.getUint8(0)];
    const end = HEADER_BYTES + view.getUint16(5);
    const receive = receivers.get(decoder.decode(bytes.subarray(HEADER_BYTES, end)));
    const messageType = view.getUint16(3);
    if (!kind || !receive || messageType === RING_TYPE) return reply('no-handler');
    receive({
      kind,
      slot: view.getUint16(1),
      from,
      respond: (payload) => reply('ok', payload),
      refuse: () => reply('refused'),
      run: () => shell.answers.answer({ ...effect, messageType, payload: bytes.subarray(end) }, from),
    });
  });
  return receivers;
}
