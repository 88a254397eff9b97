/** Sends the frames of all links. Direct frames with the same operations share a packet, which is encrypted once. */
import type { MemberId } from '../../../index.js';
import type { HubEnvironment } from './context.js';
import type { FrameCodec, Header, Outgoing } from './frames.js';
import type { HubLink } from './link.js';

/** The receivers of one packet. Each also gets the headers of the others, about 27 bytes each. */
const RECEIVERS_MAX = 8;

export class HubOutbox {
  /** The packet that is being filled. */
  #packet: { to: MemberId[]; headers: Header[]; ops: readonly Uint8Array[] } | undefined;

  constructor(
    private readonly env: HubEnvironment,
    private readonly mesh: { readonly codec: FrameCodec },
  ) {}

  /** A direct frame waits for {@link flush}. */
  send({ id }: HubLink, { header, ops, isDirect }: Outgoing): void {
    this.env.count('framesSent');
    const open = this.#packet;
    if (open && !(isDirect && open.to.length < RECEIVERS_MAX && !open.to.includes(id) && isSame(open.ops, ops)))
      this.flush();
    if (isDirect) {
      this.#packet ??= { to: [], headers: [], ops };
      this.#packet.to.push(id);
      this.#packet.headers.push(header);
    } else this.env.send(id, this.mesh.codec.frame(header, ops));
  }

  flush(): void {
    if (!this.#packet) return;
    const { to, headers, ops } = this.#packet;
    this.#packet = undefined;
    this.env.direct.send(to, this.mesh.codec.packet(headers, ops), ops.length === 0);
  }

  /** Sends the frames that a link may have lost again, in the stream. */
  repeat(link: HubLink): void {
    for (const frame of link.direct.takeCopies())
      this.send(link, { ...frame, header: { ...frame.header, isLoose: false }, isDirect: false });
  }
}

/** An operation is encoded once, so equal ones are the same object. */
function isSame(a: readonly Uint8Array[], b: readonly Uint8Array[]): boolean {
  return a.length === b.length && a.every((op, at) => op === b[at]);
}
