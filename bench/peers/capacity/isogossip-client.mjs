// Just enough of isogossip/client, with its pacing and its pings. See docs/internals/protocol/clients.md.
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { RawClient } from './raw-client.mjs';

/** The package does not export the revision, and a gateway refuses a hello without it. */
const features = readFileSync(new URL('../../../src/base/features.ts', import.meta.url), 'utf8');
const REVISION = Number(/CLIENT_REVISION = (\d+)/.exec(features)[1]);

/** The first bytes of the packets in src/wire/client-packets.ts. */
const SEND = { hello: 48, subscribe: 49, publish: 50, presence: 52, pong: 55 };
const RECEIVE = { welcome: 48, done: 49, select: 51, ready: 52, message: 53, presence: 54, position: 57, messages: 60 };
const SUBSCRIPTION = 1;
/** A sender asks for an acknowledgement after so many bytes. */
const MARK_BYTES = 4096;

const varint = (n) => (n < 128 ? [n] : [128 | (n & 127), ...varint(n >>> 7)]);
const long = (n) => [0, ...varint(n)];
const field = (bytes) => [...varint(bytes.length), ...Buffer.from(bytes)];
const withField = (head, bytes) => Buffer.concat([Buffer.from([...head, ...varint(bytes.length)]), bytes]);
/** `{ text }` in MessagePack, for texts below 256 bytes. */
const payload = (text) => Buffer.from(`\x81\xa4text\xd9${String.fromCharCode(text.length)}${text}`, 'latin1');
const CHAT = [0, ...field('chat')];

export class IsogossipClient extends RawClient {
  #seq = 0;
  #hasSent = false;
  #unmarkedBytes = 0;
  #acknowledgedMs = 0;
  /** `part` or `last`, if the next frame is a piece of a packet. */
  #announced;
  #pieces = [];
  #unconfirmed = 0;
  /** A gateway confirms once all servers have the message. The other systems do not wait for that. */
  confirmsLater = true;
  onConfirmed = () => {};

  opened() {
    this.send('isogossip 1 -');
  }

  frame(bytes, from, to, isText) {
    if (isText) return this.#control(bytes.toString('latin1', from, to));
    if (!this.#announced) return this.#receive(bytes, from, to);
    const isLast = this.#announced === 'last';
    this.#announced = undefined;
    this.#pieces.push(Buffer.from(bytes.subarray(from, to)));
    this.#acknowledge();
    if (!isLast) return;
    const whole = Buffer.concat(this.#pieces.splice(0));
    this.#receive(whole, 0, whole.length);
  }

  /** The protocol has no publish without a confirmation. */
  publish(text) {
    this.#unconfirmed++;
    const seq = ++this.#seq;
    this.#packet(withField([SEND.publish, ...long(seq + 1), SUBSCRIPTION, ...long(seq), ...CHAT], payload(text)));
  }

  setPresence(text) {
    this.#packet(withField([SEND.presence, SUBSCRIPTION, 1], payload(text)));
  }

  #control(text) {
    if (text === 'mark') this.#acknowledge();
    else if (text === 'part' || text === 'last') this.#announced = text;
    else if (text.startsWith('isogossip')) {
      this.send('paced');
      this.#packet([SEND.hello, ...field(randomBytes(16)), ...field('msgpack'), ...field(this.user), REVISION]);
    }
  }

  #receive(bytes, from, to) {
    switch (bytes[from]) {
      case RECEIVE.message:
      case RECEIVE.messages:
      case RECEIVE.presence:
        return this.scan(bytes, from, to);
      case RECEIVE.done:
        if (this.#unconfirmed === 0) return;
        this.#unconfirmed--;
        return this.onConfirmed();
      case RECEIVE.select:
        return;
      case RECEIVE.welcome: {
        const presence = this.presence ? [1, ...field(payload('here'))] : [0];
        return this.#packet([SEND.subscribe, ...long(1), SUBSCRIPTION, ...field(this.room), 0, ...presence]);
      }
      case RECEIVE.ready:
        return this.onReady();
      case RECEIVE.position:
        // Any packet since the last position counts as a pong.
        if (!this.#hasSent) this.#packet([SEND.pong]);
        this.#hasSent = false;
        return;
      default:
        this.onFailure(`unexpected packet ${bytes[from]}: ${bytes.toString('latin1', from + 1, to)}`);
    }
  }

  #packet(bytes) {
    this.#hasSent = true;
    this.send(bytes);
    this.#unmarkedBytes += bytes.length;
    if (this.#unmarkedBytes < MARK_BYTES) return;
    this.#unmarkedBytes = 0;
    this.send('mark');
  }

  #acknowledge() {
    const nowMs = Math.floor(performance.now());
    this.send(`ok ${Math.min(5000, nowMs - this.#acknowledgedMs)}`);
    this.#acknowledgedMs = nowMs;
  }
}
