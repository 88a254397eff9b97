/** Linked hubs whose frames arrive only when a test delivers them. */
import { type Frame, FrameCodec } from '../../../../src/modules/channel/hub/frames.js';
import { Hub } from '../../../../src/modules/channel/hub/hub.js';
import { Random } from '../../../../src/protocol/random.js';

export interface Sent extends Frame {
  readonly from: number;
  readonly to: number;
  /** The frame, or the direct packet that contains it. */
  readonly data: Uint8Array;
  readonly isDirect: boolean;
}

const codec = new FrameCodec();

/** Linked hubs, each with one subscriber in `room`. */
export class Hubs {
  readonly all: Hub[];
  readonly subscribers;
  /** The frames in flight. */
  readonly sent: Sent[] = [];
  /** What each subscriber has got, apart from messages. */
  readonly gaps: number[];
  readonly presence: number[][];
  /** The sequence numbers of the messages that each subscriber has got. */
  readonly messages: number[][];
  /** The hubs that have reported a connection without acks. */
  readonly overdue: number[] = [];
  reaches = true;
  nowMs = 0;
  #seq = 0;

  constructor(count: number) {
    const random = new Random(1);
    const ignore = () => {};
    this.all = Array.from({ length: count }, (_, from) => {
      return new Hub({
        ...{ self: `${from}`, epochMs: 1.8e12, messageBytesMax: 100_000, queueBytesMax: 2 ** 24 },
        ...{ probe: ignore, wake: ignore, afterTurn: ignore, count: ignore },
        now: () => this.nowMs,
        random: () => random.uint32() || 1,
        send: (to, data) => this.#send(from, Number(to), data, false),
        direct: {
          reaches: () => this.reaches,
          send: (ids, data) => {
            for (const to of ids) this.#send(from, Number(to), data, true);
          },
          overdue: () => this.overdue.push(from),
        },
      });
    });
    this.gaps = this.all.map(() => 0);
    this.messages = this.all.map(() => []);
    this.presence = this.all.map(() => []);
    this.subscribers = this.all.map(({ mesh }, index) => {
      mesh.isJoined = true;
      for (let other = 0; other < index; other++) {
        mesh.found(`${other}`);
        mesh.probed(`${other}`, 'hub');
      }
      return this.subscribe(index, `s${index}`);
    });
    this.advance(1000, 50);
  }

  #send(from: number, to: number, data: Uint8Array, isDirect: boolean): void {
    const { session = 0, echo = 0 } = this.all[from]?.mesh.links.get(`${to}`) ?? {};
    const frame = isDirect ? codec.decodePacket(data, { session: echo, echo: session }) : codec.decode(data);
    this.sent.push({ ...(frame as Frame), from, to, data, isDirect });
  }

  subscribe(index: number, sender: string, channel = 'room') {
    const ignore = () => {};
    const isFirst = sender === `s${index}`;
    const subscriber = {
      ...{ channel, sender, user: undefined, reads: true, watches: isFirst },
      ...{ ready: ignore, ended: ignore },
      message: ({ seq }: { seq: number }) => void this.messages[index]?.push(seq),
      gap: () => {
        this.gaps[index] = (this.gaps[index] ?? 0) + 1;
      },
      presence: (changes: readonly { state?: Uint8Array | undefined }[]) =>
        void this.presence[index]?.push(changes.at(-1)?.state?.[0] ?? -1),
    };
    this.all[index]?.attach(subscriber);
    return subscriber;
  }

  /** @returns a function that tells whether the message is confirmed. */
  publish(index: number, sender: string, channel = 'room', bytes = 1): () => boolean {
    let isConfirmed = false;
    const draft = { channel, type: 'chat', payload: new Uint8Array(bytes), sender, seq: ++this.#seq };
    this.all[index]?.publish(draft, 'processed', () => (isConfirmed = true));
    this.all[index]?.run();
    return () => isConfirmed;
  }

  /** Delivers the frames in flight, and those that they cause. @returns all of them. */
  deliver({ passes = (_: Sent): boolean => true } = {}): Sent[] {
    const all: Sent[] = [];
    do {
      for (const one of this.sent.splice(0).filter(passes)) {
        all.push(one);
        this.all[one.to]?.receive(`${one.from}`, one.data, one.isDirect);
      }
      for (const hub of this.all) hub.run();
    } while (this.sent.length > 0);
    return all;
  }

  advance(ms: number, stepMs = ms, options?: Parameters<Hubs['deliver']>[0]): Sent[] {
    return Array.from({ length: ms / stepMs }, () => {
      this.nowMs += stepMs;
      return this.deliver(options);
    }).flat();
  }
}
