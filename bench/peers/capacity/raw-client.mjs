// A WebSocket client on a plain socket. It decodes no messages, but finds them by a marker in their text, so the
// load generator costs about the same for every system.
import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { HOST } from '../commands.mjs';

const TILDE = 126;
const DIGITS = 10;
const OPCODE = { text: 1, binary: 2, close: 8, ping: 9, pong: 10 };
/** A mask of zeros would let servers skip the unmasking. */
const MASK = 0x55;
/** Shared by all sockets, because each read is handled before the next. */
const READ = Buffer.alloc(256 * 1024);

/** Returns a text of `length` bytes that carries a number. */
export const marked = (number, length) => `~~~${String(number).padStart(DIGITS, '0')}`.padEnd(length, 'x');

/** Calls `found` with the number of each marked text in a range of bytes. */
function findMarkers(bytes, from, to, found) {
  for (let i = from + 2; i < to - DIGITS; i += 3) {
    if (bytes[i] !== TILDE) continue;
    while (bytes[i + 1] === TILDE) i++;
    if (bytes[i - 1] !== TILDE || bytes[i - 2] !== TILDE) continue;
    let number = 0;
    for (let k = 0; k < DIGITS; k++) number = number * 10 + bytes[++i] - 48;
    found(number);
  }
}

/** Subclasses implement `frame(bytes, from, to, isText)` and `publish(text)`, and call `onReady` once subscribed. */
export class RawClient {
  #rest;
  #isUpgraded = false;
  onMarker = () => {};

  /** @param options - `{ user, room, confirm, presence, onFailure }`. `confirm` asks the server to confirm each message. */
  constructor(port, options, path = '/') {
    Object.assign(this, options);
    this.ready = new Promise((resolve) => {
      this.onReady = resolve;
    });
    const onread = { buffer: READ, callback: (length) => void this.#read(length) };
    this.socket = connect({ port, host: HOST, noDelay: true, onread });
    this.socket.on('error', ({ message }) => this.onFailure(message)).on('end', () => this.onFailure('disconnected'));
    this.socket.write(
      `GET ${path} HTTP/1.1\r\nHost: ${HOST}:${port}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n` +
        `Sec-WebSocket-Key: ${randomBytes(16).toString('base64')}\r\nSec-WebSocket-Version: 13\r\n\r\n`,
    );
  }

  opened() {}

  send(data, opcode = typeof data === 'string' ? OPCODE.text : OPCODE.binary) {
    const { length } = data;
    const at = length < 126 ? 6 : 8;
    const frame = Buffer.allocUnsafe(at + length);
    frame[0] = 128 | opcode;
    frame[1] = 128 | Math.min(length, 126);
    if (at === 8) frame.writeUInt16BE(length, 2);
    if (typeof data === 'string') frame.write(data, at, 'latin1');
    else frame.set(data, at);
    frame.fill(MASK, at - 4, at);
    for (let i = at; i < frame.length; i++) frame[i] ^= MASK;
    this.socket.write(frame);
  }

  scan(bytes, from, to) {
    findMarkers(bytes, from, to, this.onMarker);
  }

  #read(length) {
    const bytes = this.#rest ? Buffer.concat([this.#rest, READ.subarray(0, length)]) : READ;
    const end = this.#rest ? bytes.length : length;
    let at = 0;
    if (!this.#isUpgraded) {
      at = bytes.indexOf('\r\n\r\n') + 4;
      this.#isUpgraded = true;
      this.opened();
    }
    while (end - at >= 2) {
      let size = bytes[at + 1];
      const from = at + (size < 126 ? 2 : size === 126 ? 4 : 10);
      if (from > end) break;
      if (size >= 126) size = size === 126 ? bytes.readUInt16BE(at + 2) : bytes.readUInt32BE(at + 6);
      const to = from + size;
      if (to > end) break;
      const opcode = bytes[at] & 15;
      if (opcode === OPCODE.ping) this.send(bytes.subarray(from, to), OPCODE.pong);
      else if (opcode === OPCODE.close) this.onFailure(`closed: ${bytes.toString('latin1', from + 2, to)}`);
      else if (opcode < OPCODE.close) this.frame(bytes, from, to, opcode === OPCODE.text);
      at = to;
    }
    this.#rest = at < end ? Buffer.from(bytes.subarray(at, end)) : undefined;
  }
}
