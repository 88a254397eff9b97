/**
 * Keeps the readers of streamed responses at a gateway whose member or HTTP server shuts down. A browser that was asked to move sends
 * no more reads, and if all replicas stop together, no other gateway admits it.
 *
 * A connection is released when its streams have ended, when their producers are known to stay, or at the deadline.
 * One that needs a new ticket, or makes a new call or a late request, is released if another server can take it.
 */
import { sleep } from '../../base/deadline.js';
import type { DrainTimes } from '../../cluster/shutdown.js';
import type { BrowserStreams, OtherServers } from '../../streams/port.js';
import type { GatewayConnection } from '../connection.js';
import type { Clients } from './clients.js';
import { streamPortOf } from './streams.js';

/** Replicas that stop together get their signals within this time. Source: guess. */
const TOGETHER_MS = 1000;
const CHECK_MS = 250;

type Reader = Pick<GatewayConnection, 'number' | 'isOpen' | 'channels'>;

export class HeldReaders {
  /** How long after its start the gateway's handover may still have readers to move. */
  durationMs = 0;
  readonly #held = new Map<Reader, BrowserStreams>();
  readonly #renewing = new Set<Reader>();
  #others: OtherServers = { canOpen: false, keeps: () => false };

  constructor(private readonly clients: Clients) {}

  get size(): number {
    return this.#held.size;
  }

  has(connection: Reader): boolean {
    return this.#held.has(connection);
  }

  /** Holds those of the connections that read a stream. */
  hold(connections: Iterable<Reader>, { streamsMs, saveMs, savedMs }: DrainTimes): void {
    const { clock, shell } = this.clients;
    // A request that starts later may not finish here.
    const lastRequestMs = clock.now() + streamsMs - shell.options.requestTimeoutMs;
    for (const reader of connections) {
      const streams = reader.channels?.streams;
      if (!streams?.needsGateway(this.#others)) continue;
      // A leaf's ring requests look like its others, and must not run at a former owner.
      if (shell.notes.isRingOwner && reader.channels?.isOfLeaf) continue;
      this.#held.set(reader, streams);
      streams.staysFor = (cause) => {
        if (cause === 'request' && !(this.#others.canOpen && clock.now() > lastRequestMs)) return true;
        if (cause === 'renewal') this.#renewing.add(reader);
        if (this.#others.canOpen || !streams.needsGateway(this.#others)) this.#release(reader, streams);
        return this.has(reader);
      };
    }
    if (this.size === 0) return;
    this.durationMs = savedMs;
    // Half of the time after the abort is for the last pages, and half for the move.
    void this.#watchReaders(clock.now() + streamsMs + saveMs / 2);
    void this.#watchServers();
  }

  /** Forgets the readers without moving them, because a later handover holds them again. */
  cancel(): void {
    for (const streams of this.#held.values()) streams.staysFor = undefined;
    this.#held.clear();
  }

  async #watchReaders(untilMs: number): Promise<void> {
    const { clock } = this.clients;
    while (await this.#pause(Math.min(CHECK_MS, untilMs - clock.now()))) {
      for (const [reader, streams] of this.#held) {
        const mustMove = clock.now() >= untilMs || (this.#others.canOpen && this.#renewing.has(reader));
        if (mustMove || !reader.isOpen || !streams.needsGateway(this.#others)) this.#release(reader, streams);
      }
    }
  }

  async #watchServers(): Promise<void> {
    const port = streamPortOf(this.clients);
    if (!port || !(await this.#pause(TOGETHER_MS))) return;
    if (this.clients.shell.isLeaveCalled) this.clients.shell.handOver();
    do this.#others = await port.otherServers();
    while (await this.#pause(CHECK_MS));
  }

  /** @returns whether readers are still held afterwards. */
  async #pause(ms: number): Promise<boolean> {
    const { clock, shell } = this.clients;
    await sleep(clock, ms, { signals: [shell.closed] });
    return this.size > 0 && !shell.closed.aborted;
  }

  #release(reader: Reader, streams: BrowserStreams): void {
    this.#held.delete(reader);
    streams.staysFor = undefined;
    reader.channels?.handOver();
    void this.#moveLeaf(reader, streams);
  }

  /** Unlike a client, a leaf abandons its calls when it reaches the next gateway. The protocol ignores clients. */
  async #moveLeaf(reader: Reader, streams: BrowserStreams): Promise<void> {
    const { shell } = this.clients;
    while (streams.isCalling && !shell.closed.aborted) await this.#pause(CHECK_MS);
    if (shell.closed.aborted) return;
    const { hasSuccessor } = this.clients.handover;
    shell.input({ type: 'leaf', event: { kind: 'hand-over', sessions: [reader.number], hasSuccessor } });
  }
}
