/**
 * Clients, leaves and servers read short and long streams, with and without an id. A reader gets the chunks of one run
 * in order, ends normally only after the last one, and gets nothing of another user. No handler outlives its reader.
 */
import { clientStreams } from '../../../../src/client/index.js';
import { defineStream, GossipError } from '../../../../src/index.js';
import { createStreams, type StreamCalls } from '../../../../src/modules/streams/index.js';
import {
  type Application,
  type Browser,
  type Member,
  type Process,
  type Server,
  sleep,
  type Workload,
} from '../application.js';
import { Unavailable } from '../operations.js';

export interface Shape {
  readonly count: number;
  /** The handler's pause before each chunk, and the reader's after it. */
  readonly everyMs?: number;
  readonly readMs?: number;
  readonly bytes?: number;
}

interface Chunk {
  readonly run: number;
  readonly n: number;
  readonly body: Uint8Array;
}

interface Run {
  readonly key: string;
  readonly isKept: boolean;
  readonly server: Server;
  readonly user: string | undefined;
  isRunning: boolean;
}

interface Reader {
  readonly streams: StreamCalls<object>;
  user: string;
  /** What a server passes to its calls. */
  options(): { user?: string; member?: string };
}

const numbers = defineStream<Shape & { key: string; isKept: boolean }, Chunk>('numbers');
/** A handler whose reader has gone unnoticed is aborted after 90 s. */
const END_MS = 100_000;
const SHORT = { count: 5, everyMs: 50 };
/** Tokens, a response with long pauses, and a download whose reader is slow. */
const LONG: readonly Shape[] = [
  { count: 60, everyMs: 300 },
  { count: 4, everyMs: 5000 },
  { count: 40, readMs: 500, bytes: 2000 },
];

export class Streams implements Workload {
  readonly expose = [numbers];
  readonly gatewayOptions: Workload['gatewayOptions'] & {} = {
    authorize: ({ ticket }) => ({
      user: [...this.#readers].find(([{ name }]) => name === ticket)?.[1].user ?? ticket,
      expiresAt: this.ticketMs && Date.now() + this.ticketMs,
    }),
  };
  /** How long an admission lasts. */
  ticketMs: number | undefined;
  /** The readers that got an error. */
  readonly cutShort: { reader: Process; run: Run | undefined; isKept: boolean; code: string }[] = [];
  readonly #readers = new Map<Process, Reader>();
  readonly #runs: Run[] = [];
  #keys = 0;
  readonly #reading = new Set<{ process: Process; key: string }>();

  constructor(private readonly app: Application) {}

  server(server: Server): void {
    const runs = this.#runs;
    const streams = createStreams(server.cluster);
    server.whenHandlersAreDue(() =>
      streams.handle(numbers, async function* ({ data: { key, isKept, count, everyMs, bytes = 0 }, from }) {
        const own = { key, isKept, server, user: from.user, isRunning: true };
        if (runs.some((other) => other.key === key)) server.app.fail(`stream ${key} ran twice`);
        const run = runs.push(own) - 1;
        try {
          for (let n = 0; n < count; n++) {
            if (everyMs) await sleep(everyMs);
            yield { run, n, body: new Uint8Array(bytes).fill(n) };
          }
        } finally {
          own.isRunning = false;
        }
      }),
    );
  }

  member(member: Member): void {
    const isServer = this.app.servers.includes(member as Server);
    const options = () => {
      const peers = this.app.servers.filter((one) => member.peers().includes(one));
      const to = peers[Math.floor(Math.random() * peers.length)] ?? member;
      return isServer ? { user: member.name, member: to.cluster.id } : {};
    };
    this.#start(member, { streams: createStreams(member.cluster), user: member.name, options });
  }

  client(browser: Browser): void {
    this.#start(browser, { streams: clientStreams(browser.client), user: browser.name, options: () => ({}) });
  }

  /** Another user logs in, without a page load. */
  changeUser(browser: Browser, user: string): Promise<void> {
    this.app.log(`${browser.name} changes to ${user}`);
    return browser.run(() => {
      (this.#readers.get(browser) as Reader).user = user;
      return browser.client.reconnect();
    });
  }

  /** Reads one stream to its end. Call it inside the process. @throws GossipError if it is cut short. */
  async read(process: Process, shape: Shape, isKept: boolean): Promise<void> {
    const { streams, user, options } = this.#readers.get(process) as Reader;
    const key = `${user}:${this.#keys++}`;
    const id = isKept ? key : undefined;
    const chunks = await streams.open(numbers, { ...shape, key, isKept }, { ...options(), id });
    await this.#check(process, { key, isKept, shape, after: 0 }, chunks);
  }

  #start(process: Process, reader: Reader): void {
    this.#readers.set(process, reader);
    for (const isKept of [false, true]) {
      process.repeat(isKept ? 'kept stream' : 'stream', 1000, () => this.read(process, SHORT, isKept));
      for (const shape of LONG)
        process.guard(async () => {
          for (await sleep(1000); process.isActive && !this.app.isStopping; await sleep(500))
            await this.read(process, shape, isKept).catch((error) => {
              if (!(error instanceof GossipError)) throw error;
            });
        });
    }
    process.repeat('resume', 1000, () => this.#resume(process, reader));
  }

  /** Asks for the kept stream of another user, and resumes one of its own. */
  async #resume(process: Process, { streams, user, options }: Reader): Promise<void> {
    const { member: _, ...as } = options();
    const foreign =
      [...this.#runs].reverse().find((run) => run.isKept && run.server.isActive && run.user !== user)?.key ?? 'none';
    if ((await streams.resume(numbers, foreign, as)) || (await streams.cancel(numbers, foreign, as)))
      if (this.#readers.get(process)?.user === user) this.app.fail(`${user} has found stream ${foreign}`);
    const key = `${user}:${this.#keys++}`;
    if (this.#readers.get(process)?.user !== user) return;
    await (await streams.open(numbers, { ...SHORT, key, isKept: true }, { ...options(), id: key })).cancel();
    const chunks = await streams.resume(numbers, key, { ...as, after: 2 });
    if (!chunks) throw new Unavailable(`stream ${key} is unknown`);
    await this.#check(process, { key, isKept: true, shape: SHORT, after: 2 }, chunks);
  }

  async #check(
    process: Process,
    { key, isKept, shape, after }: { key: string; isKept: boolean; shape: Shape; after: number },
    chunks: AsyncIterable<Chunk>,
  ): Promise<void> {
    const { app } = this;
    const fail = (text: string) => app.fail(`${process.name}, stream ${key}: ${text}`);
    const reading = { process, key };
    let next = after;
    this.#reading.add(reading);
    try {
      for await (const { run, n, body } of chunks) {
        const { user } = this.#readers.get(process) as Reader;
        if (this.#runs[run]?.key !== key) fail(`got a chunk of ${this.#runs[run]?.key}`);
        if (this.#runs[run]?.user !== user) fail(`${user} got a chunk of ${this.#runs[run]?.user}`);
        if (n !== next++) fail(`got chunk ${n} instead of ${next - 1}`);
        if (body.length !== (shape.bytes ?? 0) || (body.at(-1) ?? n % 256) !== n % 256) fail(`chunk ${n} is damaged`);
        if (shape.readMs) await sleep(shape.readMs);
      }
      if (next !== shape.count) fail(`ended normally after ${next} of ${shape.count} chunks`);
    } catch (error) {
      const { code, message } = error as GossipError;
      const run = this.#runs.find((one) => one.key === key);
      const isSameUser = run?.user === this.#readers.get(process)?.user;
      // A server that is cut off or paused declares others dead, or is declared dead.
      const mayBeDead = app.servers.some((one) => !one.isHealthy && (one.isActive || one === run?.server));
      app.log(`${process.name}: stream ${key} at ${run?.server.name} fails after ${next} chunks: ${message}`);
      if (process.isActive) this.cutShort.push({ reader: process, run, isKept, code });
      if (isKept && isSameUser && process.isActive && !mayBeDead && code !== 'ERR_REFUSED')
        fail(`a kept stream was cut short: ${message}`);
      throw error;
    } finally {
      this.#reading.delete(reading);
    }
  }

  /** Waits until the present handlers and readers have ended. */
  async ended(): Promise<void> {
    const { app } = this;
    const untilMs = app.nowMs + END_MS;
    const wait = async (what: string, isBusy: () => boolean) => {
      while (isBusy() && app.nowMs < untilMs) await app.sleep(1000);
      if (isBusy()) app.fail(`${what} does not end`);
    };
    await Promise.all([
      ...this.#runs.map((run) => wait(`the handler of ${run.key}`, () => run.isRunning && run.server.isActive)),
      ...[...this.#reading].map((one) =>
        wait(`the reader of ${one.key}`, () => this.#reading.has(one) && one.process.isActive),
      ),
    ]);
  }
}
