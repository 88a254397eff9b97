/**
 * Requests whose response uses the same connection. Only Go peers use them, so this file belongs to the plug-in
 * `isogossip/v1`.
 */

import { type GossipError, toGossipError } from '../../base/errors.js';
import { NOBODY } from '../../base/member-id.js';
import { APPLICATION_TYPE_MIN } from '../../messages/message-types.js';
import type { Effect } from '../../protocol/effect.js';
import type { Packet, PacketSource } from '../../protocol/input.js';
import type { FrameSource } from '../../transport/transport.js';
import { OtherCodecError } from '../../wire/codec-identity.js';
import type { Exchanges, Framer } from './framer.js';

export class GoExchanges implements Exchanges {
  readonly #waiting = new Map<number, (response: Packet | undefined) => void>();
  #last = 0;

  constructor(private readonly framer: Framer) {}

  perform(effect: Extract<Effect, { type: 'exchange' | 'respond' }>): void {
    const { exchange, packet } = effect;
    if (effect.type === 'respond') {
      this.#waiting.get(exchange)?.(packet);
      return;
    }
    const { framer } = this;
    this.sendRequest(effect.to, effect.packet, effect.timeoutMs).then(
      (response) => framer.guard(() => framer.owner?.input({ type: 'exchange-done', exchange, packet: response })),
      (error: GossipError) => framer.guard(() => framer.owner?.input({ type: 'exchange-done', exchange, error })),
    );
  }

  /**
   * Sends a v1 request and decodes the response. Nothing is sent over a transport without v1, whose peers are all
   * native. Rejects only with a GossipError.
   */
  async sendRequest(to: string, packet: Packet, timeoutMs: number): Promise<Packet> {
    const { wire, transport } = this.framer;
    let response: Uint8Array | undefined;
    try {
      const part = this.framer.part(to);
      const carriage = transport.carriage(part);
      if (carriage === 'native') return { type: 'native-only', from: NOBODY };
      const plain = carriage === 'v1-plain';
      const frame = await wire.encode(packet, plain);
      response = await transport.request(part, frame, { timeoutMs });
      if (packet.dialect !== 'v1') return await this.framer.decode(response, plain, undefined);
      // A module that sends one of the protocol's types as data also reads the response itself.
      const replyTo = packet.message.kind === 'data' ? APPLICATION_TYPE_MIN : packet.type;
      return await this.framer.decode(response, plain, replyTo);
    } catch (error) {
      if (response) this.framer.dropFrame(error, to);
      throw toGossipError(error, 'ERR_UNREACHABLE');
    }
  }

  /** Handles a frame whose sender waits on the connection. @returns the response frame, if any. */
  async receive(
    frame: Uint8Array,
    source: PacketSource & Pick<FrameSource, 'unanswered'>,
    plain: boolean,
    refused = () => {},
  ): Promise<Uint8Array | undefined> {
    const exchange = ++this.#last;
    let hasOtherCodec = false;
    const packet = await new Promise<Packet | undefined>((resolve) => {
      this.#waiting.set(exchange, resolve);
      this.framer.open(frame, { ...source, exchange }, plain, (error) => {
        hasOtherCodec = error instanceof OtherCodecError;
        if (!hasOtherCodec) refused();
        resolve(undefined);
      });
    });
    this.#waiting.delete(exchange);
    // A native peer then sends a native join, and learns from the reply which codecs differ.
    const response = await (hasOtherCodec
      ? this.framer.nativeOnly(plain)
      : packet && this.framer.encode(packet, plain));
    if (!response) source.unanswered?.();
    return response;
  }
}
