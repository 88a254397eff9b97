/**
 * The reliable half of the socket transport: accepted connections, shared ones to peers we write to often, and single
 * ones for peers that expect one packet a connection. It counts them all against one limit.
 */
import type { Duplex } from 'node:stream';
import { errorMessage, GossipError, isRefused } from '../../base/errors.js';
import type { Address } from '../address.js';
import { createDeadline, type Deadline } from '../deadline.js';
import type { Lookup } from '../resolver.js';
import { SendQueues } from '../send-queues.js';
import type { FrameSource, RequestOptions, TransportHost } from '../transport.js';
import { Connection, type ConnectionOptions } from './connection.node.js';
import { type DialFunction, dialFirst, type Listening } from './dial.node.js';
import { ReadSlots, SMALL_FRAME_BYTES } from './read-slots.node.js';

// The share of `connectionsMax` kept free for connections of our own, so that a flood cannot silence us. Source: guess.
const OUTGOING_SHARE = 0.25;
// An accepting side waits this much longer in silence, so that the side that dialled always closes first and a closed
// connection means something. Source: guess.
const ACCEPTED_PATIENCE = 2;
// Dials that are to replace a silent connection begin at least this far apart: TCP repeats its first packet after 1, 3 and 7 s. Source: guess.
const REDIAL_MS = 1_500;
// A name that has not answered after this long is looked up anew and dialled again, then after twice as long, up to the most. Source: guess,
// above most round trips, and above that of a link that is full. The longest try outlasts the 2 s that Windows takes to report a refusal.
const KNOWN_MS = 250;
const TRY_MS_MAX = 2_500;
// Whatever fails this soon was refused. Source: guess, above a lookup and a round trip in a LAN.
const AT_ONCE_MS = 25;
// Connections that wait for nothing are looked at this often, in case they were unused for too long. Source: guess, a fifth of `idleTimeoutMs`.
const CALM_TICK_MS = 60_000;
// How long close() waits for what is still being written. Source: the Transport contract.
const FLUSH_MS = 1_000;

/** What {@link createTcp} needs. */
export interface TcpOptions {
  host: TransportHost;
  lookup: Lookup;
  dial: DialFunction;
  /** Parses an address, and completes it with the default port. */
  parse(address: string): Address;
  idleTimeoutMs: number;
  timeoutMs: number;
  /** There are datagrams beside it, for what must not wait. */
  datagrams: boolean;
}

/** The reliable carrier. */
export interface Tcp {
  /** Takes over a connection that a listener accepted, or refuses it. */
  accept(stream: Duplex): void;
  /** As `Transport.send` with `connection: 'shared'`. */
  sendShared(address: string, frame: Uint8Array): Promise<void>;
  /** As `Transport.send` with `connection: 'single'`. */
  sendSingle(address: string, frame: Uint8Array): Promise<void>;
  /** As `Transport.request`. */
  request(address: string, frame: Uint8Array, options: RequestOptions): Promise<Uint8Array>;
  /** As `Transport.renew`. */
  renew(address: string): void;
  /** Flushes, then closes everything, within a second. */
  close(listening: Listening | undefined): Promise<void>;
}

/** A shared connection, or the dialling of one. */
interface Shared {
  ready: Promise<Connection>;
  connection?: Connection;
  /** Frames that came while it was being dialled: they go before what comes later. */
  waiting: number;
  /** It is silent, and the last dial failed that was to replace it: when the next one may begin. */
  redialMs?: number | undefined;
}

/** Makes the carrier; it opens nothing by itself. */
export function createTcp({ host, lookup, dial, parse, idleTimeoutMs, timeoutMs, datagrams }: TcpOptions): Tcp {
  const { limits } = host;
  const source = { reliable: true, mayWait: datagrams };
  const incoming = new Set<Connection>();
  /** Those of them that have brought nothing of a member yet, the oldest first. */
  const strangers = new Set<Connection>();
  const slots = new ReadSlots();
  const outgoing = new Set<Connection>();
  const shared = new Map<string, Shared>();
  /** When a connection was last dialled that is to replace the one to an address. */
  const renewedMs = new Map<string, number>();
  const queues = new SendQueues(host);
  const sends = new Set<Deadline>();
  const requests = new Set<Deadline>();
  let dialling = 0;
  let closed = false;
  let onEmpty = () => {};
  /** The next look at the deadlines of all connections. While none waits for its peer it is far away, so that an idle member sleeps. */
  let tick: NodeJS.Timeout | undefined;
  let isCalm = false;
  let tickAtMs = 0;
  const tickAfter = (ms: number) => {
    clearTimeout(tick);
    tickAtMs = performance.now() + ms;
    tick = setTimeout(check, ms).unref();
  };
  const check = () => {
    const nowMs = performance.now();
    // While this process stood still nobody was heard, and what came meanwhile is still to be read.
    const stoodMs = Math.max(0, nowMs - tickAtMs);
    const all = [...incoming, ...outgoing];
    tick = undefined;
    if (all.length === 0) return;
    for (const connection of all) connection.check(nowMs, stoodMs);
    isCalm = !all.some(({ waits }) => waits);
    tickAfter(isCalm ? Math.min(CALM_TICK_MS, Math.max(10, idleTimeoutMs / 4)) : tickMs);
  };
  const tickMs = Math.min(CALM_TICK_MS, Math.max(10, Math.min(timeoutMs, idleTimeoutMs) / 4));
  const tickSoon = () => {
    if (tick && !isCalm) return;
    isCalm = false;
    tickAfter(tickMs);
  };

  const closedError = () => new GossipError('ERR_CLOSED', 'the socket transport was closed');
  const total = () => incoming.size + outgoing.size + dialling;

  const adopt = (
    into: Set<Connection>,
    stream: Duplex,
    options: Pick<ConnectionOptions, 'role' | 'idleTimeoutMs' | 'onFrame' | 'mayHold' | 'onClose'>,
  ): Connection => {
    const connection = new Connection(stream, {
      ...options,
      limits,
      timeoutMs,
      count: host.count,
      onClose(by, error) {
        into.delete(connection);
        options.onClose(by, error);
        if (incoming.size + outgoing.size > 0) return;
        clearTimeout(tick);
        tick = undefined;
        onEmpty();
      },
      onWait: tickSoon,
    });
    into.add(connection);
    tickSoon();
    return connection;
  };

  const withDeadline = async <T>(
    among: Set<Deadline>,
    ms: number,
    what: string,
    signal: AbortSignal | undefined,
    work: (deadline: Deadline) => Promise<T>,
  ): Promise<T> => {
    if (closed) throw closedError();
    const deadline = createDeadline(ms, what, signal);
    among.add(deadline);
    try {
      return await work(deadline);
    } finally {
      among.delete(deadline);
      deadline.done();
    }
  };

  /** Closes a connection that was replaced, or the shared one that has been unused the longest, to make room. */
  const evict = () => {
    for (const connection of outgoing) {
      if (!connection.replaced) continue;
      host.count('silentConnections');
      outgoing.delete(connection);
      connection.destroy();
      return;
    }
    for (const [address, { connection }] of shared) {
      if (connection?.quiet && !queues.has(address)) {
        shared.delete(address);
        connection.end();
        return;
      }
    }
    host.count('connectionsFull');
    throw new GossipError(
      'ERR_OVERLOADED',
      `all ${limits.connectionsMax} connections are busy (limits.connectionsMax)`,
    );
  };

  /** Looks an address up, and dials what is there, for `tryMs` at most. */
  const dialOnce = async (address: string, parsed: Address, deadline: Deadline, tryMs: number): Promise<Duplex> => {
    let short: Deadline | undefined;
    try {
      const endpoints = await deadline.race(lookup.endpoints(address, parsed));
      if (tryMs < deadline.leftMs()) short = createDeadline(tryMs, 'no connection', deadline.signal);
      const { stream, endpoint } = await dialFirst(dial, address, endpoints, short ?? deadline);
      lookup.worked(address, endpoint);
      return stream;
    } catch (error) {
      lookup.failed(address);
      throw error;
    } finally {
      short?.done();
    }
  };

  /** A name may lead elsewhere than a moment ago, and nobody answer where it led. So it has several tries. */
  const dialName = async (address: string, parsed: Address, deadline: Deadline): Promise<Duplex> => {
    let failures = 0;
    for (let tryMs = KNOWN_MS; ; tryMs = Math.min(tryMs * 2, TRY_MS_MAX)) {
      const startedMs = performance.now();
      try {
        return await dialOnce(address, parsed, deadline, tryMs);
      } catch (error) {
        const isUnknown = error instanceof GossipError && error.code === 'ERR_RESOLVE';
        if (isUnknown || isRefused(error) || performance.now() - startedMs < AT_ONCE_MS) failures++;
        // Refused, or unknown, for the second time: a third lookup would find the same.
        if (failures === 2 || deadline.signal.aborted) throw error;
      }
    }
  };

  const open = async (address: string, deadline: Deadline): Promise<Duplex> => {
    const parsed = parse(address);
    if (total() >= limits.connectionsMax) evict();
    dialling++;
    try {
      if (parsed.kind !== 'ip') return await dialName(address, parsed, deadline);
      return await dialOnce(address, parsed, deadline, Number.POSITIVE_INFINITY);
    } finally {
      dialling--;
    }
  };

  const connectShared = (address: string): Shared => {
    const entry: Shared = {
      waiting: 0,
      ready: withDeadline(sends, timeoutMs, `no connection to ${address}`, undefined, async (deadline) => {
        const forget = () => {
          if (shared.get(address) === entry) shared.delete(address);
        };
        try {
          const stream = await open(address, deadline);
          entry.connection = adopt(outgoing, stream, {
            role: 'dialled',
            idleTimeoutMs,
            onFrame: (frame) => host.receive(frame, { ...source, address }),
            onClose(by) {
              forget();
              if (by === 'peer' && !closed) host.disconnected(address);
            },
          });
          return entry.connection;
        } catch (error) {
          forget();
          throw error;
        }
      }),
    };
    return entry;
  };

  const renew = (address: string): void => {
    const entry = shared.get(address);
    const old = entry?.connection;
    const nowMs = performance.now();
    if (!old || old.flooded || nowMs - (renewedMs.get(address) ?? Number.NEGATIVE_INFINITY) < REDIAL_MS) return;
    renewedMs.set(address, nowMs);
    entry.redialMs = undefined;
    // The old one takes what is sent until there is another, so that nothing is lost with a dial that fails.
    const fresh = connectShared(address);
    fresh.ready
      .then((connection) => {
        if (shared.get(address) === entry) {
          shared.set(address, fresh);
          old.replace();
        } else connection.end();
      })
      .catch(() => {
        entry.redialMs = performance.now() + REDIAL_MS;
      })
      .finally(() => {
        if (renewedMs.get(address) === nowMs) renewedMs.delete(address);
      });
  };

  return {
    accept(stream) {
      const most = Math.max(1, Math.floor(limits.connectionsMax * (1 - OUTGOING_SHARE)));
      const isFull = () => closed || incoming.size >= most || total() >= limits.connectionsMax;
      if (isFull()) {
        host.count('refusedConnections');
        const [oldest] = strangers;
        if (oldest) {
          incoming.delete(oldest);
          oldest.destroy();
        }
      }
      if (isFull()) {
        stream.on('error', () => {});
        stream.destroy();
        return;
      }
      // When no answer will come we hang up, so that the asker goes on.
      const member: FrameSource = { ...source, unanswered: () => connection.hangUp() };
      let from: FrameSource = {
        ...member,
        opened() {
          strangers.delete(connection);
          from = member;
        },
      };
      const connection: Connection = adopt(incoming, stream, {
        role: 'accepted',
        idleTimeoutMs: idleTimeoutMs * ACCEPTED_PATIENCE,
        onFrame(frame) {
          slots.release(connection);
          return host.receive(frame, from);
        },
        mayHold: (bytes) => bytes <= SMALL_FRAME_BYTES || !strangers.has(connection) || slots.take(connection),
        onClose() {
          strangers.delete(connection);
          slots.release(connection);
        },
      });
      strangers.add(connection);
    },

    sendShared: (address, given) =>
      queues.add(address, given, (frame) => {
        let entry = shared.get(address);
        if (!entry || (entry.connection && !entry.connection.usable)) entry = connectShared(address);
        // The path may be open again since the last dial failed.
        else if (entry.redialMs !== undefined && performance.now() >= entry.redialMs) renew(address);
        // Last in the map is the one used last.
        shared.delete(address);
        shared.set(address, entry);
        if (entry.connection && entry.waiting === 0) return entry.connection.write(frame);
        entry.waiting++;
        return entry.ready.then((connection) => {
          entry.waiting--;
          return connection.write(frame);
        });
      }),

    sendSingle: (address, given) =>
      queues.add(address, given, (frame) =>
        withDeadline(sends, timeoutMs, `could not send to ${address}`, undefined, async (deadline) => {
          const stream = await open(address, deadline);
          const connection = adopt(outgoing, stream, {
            role: 'dialled',
            idleTimeoutMs,
            onFrame: () => undefined,
            onClose: () => {},
          });
          await connection.write(frame);
          connection.end();
        }),
      ),

    request: (address, frame, { timeoutMs: answerMs, signal }) =>
      withDeadline(requests, answerMs, `no response from ${address}`, signal, async (deadline) => {
        const stream = await open(address, deadline);
        let connection: Connection | undefined;
        const answer = new Promise<Uint8Array>((resolve, reject) => {
          connection = adopt(outgoing, stream, {
            role: 'dialled',
            idleTimeoutMs: Number.POSITIVE_INFINITY,
            onFrame: (reply) => {
              resolve(reply);
              return undefined;
            },
            onClose: (_by, error) => reject(withoutAnswer(address, error)),
          });
          connection.write(frame).catch(reject);
        });
        try {
          return await deadline.race(answer);
        } finally {
          answer.catch(() => {});
          connection?.destroy();
        }
      }),

    renew,

    async close(listening) {
      closed = true;
      for (const deadline of requests) deadline.cancel(closedError());
      const released = stopListening(listening, host);
      const limit = createDeadline(FLUSH_MS, 'not flushed');
      try {
        await limit.race(queues.emptied());
        const empty = new Promise<void>((resolve) => {
          onEmpty = resolve;
          if (incoming.size + outgoing.size === 0) resolve();
        });
        for (const connection of [...incoming, ...outgoing]) connection.end();
        await limit.race(Promise.all([empty, released]));
      } catch {
        // Whoever does not take its bytes in time does not get them.
      } finally {
        limit.done();
      }
      for (const deadline of sends) deadline.cancel(closedError());
      for (const connection of [...incoming, ...outgoing]) connection.destroy();
      clearTimeout(tick);
    },
  };
}

/** Closes a listener, which may be the application's. Never rejects. */
export async function stopListening(listening: Listening | undefined, host: TransportHost): Promise<void> {
  try {
    await listening?.close();
  } catch (error) {
    host.count('socketErrors', `cannot close the listener: ${errorMessage(error)}`);
  }
}

function withoutAnswer(address: string, error: Error | undefined): GossipError {
  if (error instanceof GossipError) return error;
  return error
    ? new GossipError('ERR_UNREACHABLE', `the connection to ${address} failed: ${error.message}`, { cause: error })
    : new GossipError('ERR_TIMEOUT', `${address} closed the connection without a response`);
}
