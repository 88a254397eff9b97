/**
 * The requests between rings (docs/internals/protocol/modules.md). They have a binary header, so that an
 * application's request passes through unchanged and is encoded and decoded only once.
 */
import { type Encoded, type EncodedRequest, type ModuleHost, perMember } from '../../cluster/module-host.js';
import { TYPES } from '../../messages/message-types.js';

/** `call` carries an application's request. The other two are explained in `peers.ts`. */
const KINDS = ['call', 'hello', 'leaving'] as const;
const HEADER_BYTES = 7;
const EMPTY = new Uint8Array();

/** The response to `hello` of a member that is leaving. The response of any other member is empty. */
export const IS_LEAVING = 1;

/** A request that another member's ring has sent. Call exactly one of its functions. */
export interface RingRequest extends Pick<EncodedRequest, 'from' | 'reply'> {
  readonly kind: (typeof KINDS)[number];
  readonly slot: number;
  /** Passes a `call` to the application's handler, which responds. */
  run(): void;
}

type Host = Pick<ModuleHost, 'cluster' | 'onEncodedRequest' | 'requestEncoded'>;
type Receivers = Map<string, (request: RingRequest) => void>;

/** Sends and receives the requests of the ring of one tag. */
export class RingWire {
  readonly #tag: Uint8Array;

  constructor(
    private readonly host: Host,
    private readonly tag: string,
  ) {
    this.#tag = new TextEncoder().encode(tag);
  }

  /** @returns a function that stops receiving. */
  listen(receive: (request: RingRequest) => void): () => void {
    const receivers = perMember(this.host.cluster, 'rings', () => listen(this.host));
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
    return { ...inner, messageType: TYPES.ring.type, payload };
  }

  /** @returns the encoded response. @throws GossipError as `cluster.request` does. */
  send(to: string, request: Encoded, timeoutMs: number, signal?: AbortSignal): Promise<Uint8Array> {
    return this.host.requestEncoded(to, request, timeoutMs, signal);
  }
}

function listen(host: Host): Receivers {
  const receivers: Receivers = new Map();
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  host.onEncodedRequest(TYPES.ring.type, ({ payload: bytes, from, reply, forward }) => {
    // A wrapped request of a leaf would bypass its gateway's check of request types.
    if (from.via || bytes.length < HEADER_BYTES) return reply('no-handler');
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    const kind = KINDS[view.getUint8(0)];
    const end = HEADER_BYTES + view.getUint16(5);
    const receive = receivers.get(decoder.decode(bytes.subarray(HEADER_BYTES, end)));
    const messageType = view.getUint16(3);
    if (!kind || !receive || messageType === TYPES.ring.type) return reply('no-handler');
    const run = () => forward({ messageType, payload: bytes.subarray(end) });
    receive({ kind, slot: view.getUint16(1), from, reply, run });
  });
  return receivers;
}
