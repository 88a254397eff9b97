/** Our model of a Go peer on a memory network, in the virtual time of its tests. */

import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { resolveLogger } from '../../src/base/logger.js';
import { Random } from '../../src/protocol/random.js';
import type { Transport } from '../../src/transport/transport.js';
import type { GoVersion } from '../../tools/go-like/frame.js';
import { shamaton } from '../../tools/go-like/msgpack.js';
import { type GoMessage, GoPeer } from '../../tools/go-like/peer.js';
import type { GoNode } from '../../tools/go-like/table.js';
import type { Harness } from './cluster-harness.js';

const REPLY_EXPECTED = 0x40;

interface Given {
  address?: string;
  version?: GoVersion;
  /** It has no socket for datagrams, and sends none. */
  tcpOnly?: boolean;
  /** How far its clock is ahead. */
  aheadMs?: number;
  /** It compresses payloads of at least this size with snappy. */
  compressFrom?: number;
  /** It writes S2 instead. */
  s2?: boolean;
}

export class MemoryGoPeer extends GoPeer {
  readonly heard: GoMessage[] = [];
  /** Frames that came by datagram, and by a connection; those it opened itself are not counted. */
  readonly came = { datagrams: 0, connections: 0 };

  private constructor(
    id: string,
    address: string,
    private readonly harness: Harness,
    private readonly transport: Transport,
    private readonly given: Given,
  ) {
    const { version, aheadMs = 0, compressFrom, s2 } = given;
    super(
      id,
      address,
      {},
      { codec: shamaton(), version, compressFrom, s2 },
      new Random(7),
      harness.clock.epochMs + aheadMs,
    );
  }

  /** Starts a peer that has not joined. */
  static async start(harness: Harness, id: string, given: Given = {}): Promise<MemoryGoPeer> {
    const { address = 'go', tcpOnly = false } = given;
    const transport = harness.network.transport({ address });
    const peer = new MemoryGoPeer(id, address, harness, transport, given);
    await transport.start({
      logger: resolveLogger(undefined),
      limits: DEFAULT_LIMITS,
      receive: (frame, { reliable }) => {
        if (tcpOnly && !reliable) return undefined;
        peer.came[reliable ? 'connections' : 'datagrams']++;
        if (((frame[1] ?? 0) & REPLY_EXPECTED) === 0) {
          peer.receive(frame, { reliable });
          return undefined;
        }
        return new Promise((resolve) => peer.receive(frame, { reliable }, resolve));
      },
      disconnected() {},
      moved() {},
      count() {},
    });
    peer.start();
    return peer;
  }

  /** Closes its transport without a word, which frees its address. */
  async crash(): Promise<void> {
    await this.transport.close();
  }

  get nowMs(): number {
    return this.harness.clock.now();
  }

  /** Sends a request to a known member. @returns the decoded response, or the error if there is none. */
  request(id: string, type: number, data: unknown = {}): Promise<unknown> {
    const node = this.table.get(id);
    if (!node) throw new Error(`the Go peer does not know ${id}`);
    return new Promise((resolve) => this.ask(node, data, resolve, type));
  }

  protected after(ms: number, run: () => void): void {
    this.harness.clock.schedule(ms, run);
  }

  protected transmit(to: string, frame: Uint8Array, reliable: boolean): void {
    const byTcp = reliable || this.given.tcpOnly === true;
    this.transport.send(to, frame, { reliable: byTcp, connection: 'single' })?.catch(() => {});
  }

  protected exchange(to: string, frame: Uint8Array, _: unknown, done: (answer: Uint8Array | Error) => void): void {
    this.transport.request(to, frame, { timeoutMs: 2000 }).then(done, done);
  }

  protected deliver(message: GoMessage): { reply?: unknown } {
    this.heard.push(message);
    return {};
  }

  /** Called when it stops considering a member alive. */
  onState: (id: string, state: string) => void = () => {};

  stateChanged({ id, state }: GoNode): void {
    if (state !== 'alive') this.onState(id, state);
  }

  metadataChanged(): void {}
  protected joinFailed(): void {}
  protected unreadable(reason: string): void {
    throw new Error(`the Go peer cannot read a frame: ${reason}`);
  }
}
