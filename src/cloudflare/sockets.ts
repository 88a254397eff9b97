/**
 * The WebSockets of a room. Their attachments, which outlive the object's memory, say what state each is in:
 *
 * - `open`: a gateway serves it.
 * - `parked`: its client waits for the next wake.
 * - `moving`: its client was asked to connect again.
 */
import type { ParkableSocket, ParkedClient } from '../gateway/parking.js';
import { CLOSE, closeSocket } from '../transport/websocket/connection.js';
import { WrappedSocket } from '../transport/websocket/pushed.js';
import { TO_CLIENT } from '../wire/client-packets.js';
import { Writer } from '../wire/native/bytes.js';
import type { ObjectSocket, Platform } from './platform.js';

/** The attachment of a parked socket. */
export interface Parked {
  readonly isogossip: 'parked';
  readonly client: ParkedClient;
  /** In Unix milliseconds. */
  readonly sinceMs: number;
}

type Attachment = Parked | { readonly isogossip: 'open' | 'moving' };

/** Distinguishes our sockets from the object's other ones. */
const TAG = 'isogossip';
/** A client that has sent no ping for this long has probably vanished. Source: a hidden page pings once a minute. */
const SILENT_MS = 150_000;

/** An `open` socket, as the gateway sees it. */
class Link extends WrappedSocket<ObjectSocket> implements ParkableSocket {
  #isParked = false;

  constructor(
    socket: ObjectSocket,
    headers: Headers,
    private readonly onPark: (client: ParkedClient) => void,
  ) {
    super(socket, headers);
  }

  override send(data: string | Uint8Array<ArrayBuffer>): void {
    if (!this.#isParked) super.send(data);
  }

  override close(code?: number, reason?: string): void {
    if (!this.#isParked) super.close(code, reason);
  }

  park(client: ParkedClient): void {
    this.#isParked = true;
    this.onPark(client);
    this.emit({ type: 'close', code: CLOSE.idle, reason: '' });
  }
}

export class Sockets {
  readonly #links = new Map<ObjectSocket, Link>();

  constructor(private readonly platform: Platform) {}

  /** Takes a new socket. @param headers - those of the upgrade response. */
  accept(socket: ObjectSocket, headers: Headers): ParkableSocket {
    this.platform.state.acceptWebSocket(socket, [TAG]);
    attach(socket, { isogossip: 'open' });
    const link = new Link(socket, headers, (client) => this.#park(socket, client));
    this.#links.set(socket, link);
    return link;
  }

  linkOf(socket: ObjectSocket): Pick<Link, 'emit'> | undefined {
    return this.#links.get(socket);
  }

  /** @returns `undefined` for a socket of the application. */
  attachmentOf(socket: ObjectSocket): Attachment | undefined {
    const attachment = socket.deserializeAttachment() as Attachment | null | undefined;
    return attachment?.isogossip ? attachment : undefined;
  }

  /** Completes a close that the client has begun. */
  closed(socket: ObjectSocket, code: number, reason: string): void {
    this.#links.get(socket)?.emit({ type: 'close', code, reason });
    this.#links.delete(socket);
    closeSocket(socket);
  }

  /** Asks the parked clients to connect again. None of their requests has started, so they repeat all. */
  recall(): Map<ObjectSocket, Parked> {
    const move = TO_CLIENT.encode(
      { kind: 'move', lastRequest: 0, isRenewal: false, hasSuccessor: false },
      new Writer(),
    );
    const recalled = new Map<ObjectSocket, Parked>();
    for (const socket of this.platform.state.getWebSockets(TAG)) {
      const attachment = this.attachmentOf(socket);
      if (attachment?.isogossip !== 'parked') continue;
      recalled.set(socket, attachment);
      attach(socket, { isogossip: 'moving' });
      try {
        socket.send(move);
      } catch {
        // It has just closed, and its event follows.
      }
    }
    return recalled;
  }

  isSilent(socket: ObjectSocket, { sinceMs }: Parked): boolean {
    const pingedMs = this.platform.state.getWebSocketAutoResponseTimestamp(socket)?.getTime() ?? 0;
    return this.#unixMs - Math.max(sinceMs, pingedMs) > SILENT_MS;
  }

  /** Makes clients reconnect, because no gateway serves their sockets. */
  close(which: 'all' | 'unparked'): void {
    this.#links.clear();
    for (const socket of this.platform.state.getWebSockets(TAG)) {
      if (which === 'unparked' && this.attachmentOf(socket)?.isogossip === 'parked') continue;
      attach(socket, { isogossip: 'moving' });
      closeSocket(socket, CLOSE.restart, 'the room restarted');
    }
  }

  get #unixMs(): number {
    const { clock } = this.platform;
    return clock.now() + clock.epochMs;
  }

  #park(socket: ObjectSocket, whole: ParkedClient): void {
    this.#links.delete(socket);
    const sinceMs = this.#unixMs;
    for (const client of shrinking(whole)) if (attach(socket, { isogossip: 'parked', client, sinceMs })) return;
  }
}

/** Yields ever less of a client, for the limit of an attachment. The rest is missing only until it has returned. */
function* shrinking(client: ParkedClient): Generator<ParkedClient> {
  const all = client.subscriptions;
  const halve = (count: number) => Math.floor(count / 2);
  // A view would be cloned with its whole buffer.
  const withPresence = (count: number) =>
    all.map((one, at) => ({ ...one, presence: at < count ? one.presence?.slice() : undefined }));
  for (let count = all.length; count > 0; count = halve(count)) yield { ...client, subscriptions: withPresence(count) };
  for (let count = all.length; count > 0; count = halve(count))
    yield { ...client, subscriptions: withPresence(0).slice(0, count) };
  yield { ...client, subscriptions: [] };
  yield { ...client, subscriptions: [], tags: [] };
}

/** @returns false if it is too large, or the socket is gone. */
function attach(socket: ObjectSocket, attachment: Attachment): boolean {
  try {
    socket.serializeAttachment(attachment);
    return true;
  } catch {
    return false;
  }
}
