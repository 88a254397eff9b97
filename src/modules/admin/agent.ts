/**
 * Serves admin requests at a full member. Admin frames arrive only through the member's own
 * transport. A gateway has no packet for them, so leaves and clients cannot send them.
 */

import { sleep } from '../../base/deadline.js';
import { GossipError, memberClosed, toGossipError } from '../../base/errors.js';
import type { Cluster } from '../../cluster/cluster.js';
import type { Journal } from '../../cluster/journal.js';
import { ModuleHost, perMember } from '../../cluster/module-host.js';
import type { Core } from '../../protocol/member.js';
import { isActive, type KnownMember } from '../../protocol/membership/row.js';
import type { FrameSource } from '../../transport/transport.js';
import { Caller, sharesConnection } from './caller.js';
import {
  type Arguments,
  type Call,
  type Op,
  type PathTest,
  type RequestBody,
  type ResponseBody,
  type Result,
  TARGETS_MAX,
  TIMEOUT_MS_MAX,
} from './calls.js';
import { Challenges } from './challenges.js';
import { allowsChanges, describeMembers, describeSelf, libraryOf } from './describe.js';
import { withCalls } from './describe-calls.js';
import {
  encodeFrame,
  largeSender,
  MARK,
  padding,
  REQUEST,
  RESPONSE,
  randomId,
  readBody,
  readHead,
  UNREADABLE,
} from './frames.js';
import { LARGE_BYTES, type Target, testLargePackets } from './large-packets.js';

/** Requests in flight. Source: four callers with 64 each. */
const SERVING_MAX = 256;
/** Path tests that may run at the same time, and the senders that each one records. */
const TOKENS_MAX = 8;
const RECEIVED_MAX = 256;
/** Copies of a test datagram, so that random loss does not look like a firewall. Large ones go in two batches. */
const MARKS = { small: 4, large: 2 };
const MARK_PAUSE_MS = 25;

/** Returns the one agent of a full member. */
export function agentOf(cluster: Cluster): Agent {
  return perMember(cluster, 'admin', () => new Agent(cluster));
}

export class Agent {
  readonly caller: Caller;
  readonly #host: ModuleHost;
  readonly #journal: Journal;
  readonly #challenges = new Challenges(randomId());
  /** The senders of test datagrams, by token. */
  readonly #received = new Map<string, Set<string>>();
  #serving = 0;

  constructor(private readonly cluster: Cluster) {
    const { core, options } = cluster.shell;
    this.#host = new ModuleHost(cluster, { kind: 'admin' });
    this.#journal = (core as Core).observer as Journal;
    this.caller = new Caller(options.transport, options.cipher ? [options.cipher] : [], options.ioClock);
  }

  /** Handles an admin frame. @returns the response, unless it was sent with `source.respond`. */
  async receive(frame: Uint8Array, source: FrameSource): Promise<Uint8Array | undefined> {
    const head = readHead(frame);
    if (head?.kind === MARK) await this.#mark(frame);
    else if (head?.kind === RESPONSE || head?.kind === UNREADABLE) this.caller.receive(frame);
    // The source of a datagram can be forged, so a datagram gets no response.
    else if (head?.kind !== REQUEST || !source.reliable) this.cluster.shell.count('adminRequestsRefused');
    else {
      const response = await this.#respond(frame, head.id, source);
      if (!source.respond) return response;
      source.respond(response);
    }
    return undefined;
  }

  /** Runs a call that is authenticated, or comes from this process. */
  async run({ op, args }: Call): Promise<unknown> {
    if (this.#host.closed.aborted) throw memberClosed();
    if (!Object.hasOwn(this.#calls, op) || typeof args !== 'object' || args === null) {
      throw new GossipError('ERR_NO_HANDLER', `${this.cluster.address} does not support this admin request`);
    }
    return this.#calls[op](args as never);
  }

  async #respond(frame: Uint8Array, id: string, source: FrameSource): Promise<Uint8Array> {
    const { shell } = this.cluster;
    const { cipher, clock, limits } = shell.options;
    const request = await readBody<RequestBody>(frame, cipher);
    if (!request) {
      shell.count('adminRequestsRefused');
      return encodeFrame({ kind: UNREADABLE, id }, { hasKey: cipher !== undefined });
    }
    const respond = (body: Omit<ResponseBody, 'challenge'>) =>
      encodeFrame({ kind: RESPONSE, id }, { ...body, challenge: this.#challenges.issue(clock.now()) }, cipher);
    const verdict = this.#challenges.check(request.challenge, id, clock.now());
    if (verdict === 'replayed') shell.count('adminRequestsRefused');
    if (verdict === 'stale' || verdict === 'replayed') return respond({});
    this.#serving++;
    try {
      if (verdict === 'full' || this.#serving > SERVING_MAX) {
        throw new GossipError('ERR_OVERLOADED', `${this.cluster.address} has too many admin requests; try again`);
      }
      source.opened?.();
      shell.count('adminRequests');
      if (request.to !== undefined && request.to !== this.cluster.id) {
        throw new GossipError('ERR_UNKNOWN_MEMBER', `another member, ${this.cluster.id}, responds at its address`);
      }
      const response = await respond({ result: await this.run(request) });
      if (response.length <= limits.frameBytesMax) return response;
      throw new GossipError('ERR_TOO_LARGE', `the response exceeds limits.frameBytesMax (${limits.frameBytesMax})`);
    } catch (error) {
      const { code, message } = toGossipError(error, 'ERR_HANDLER');
      return respond({ error: { code, message } });
    } finally {
      this.#serving--;
    }
  }

  readonly #calls: { [Name in Op]: (args: Arguments<Name>) => Result<Name> | Promise<Result<Name>> } = {
    hello: ({ responseBytes = 0 }) => {
      const { id, address, shell } = this.cluster;
      const padded = responseBytes > 0 && { padding: padding(Math.min(responseBytes, LARGE_BYTES)) };
      return { id, address, clusterName: shell.options.clusterName, ...padded };
    },
    members: (args) => describeMembers(this.#host, this.#journal, args),
    report: async (args) => {
      const { token, held } = args;
      const received = typeof token === 'string' ? this.#listen(token) : null;
      const report = await describeSelf(this.#host, this.#journal, held === true);
      return withCalls(this.#host, { ...report, heard: received }, args);
    },
    probe: ({ token, targets, timeoutMs }) => {
      return Promise.all(this.#peers(targets).map((row) => this.#test(row, token, limited(timeoutMs))));
    },
    probeLarge: ({ token, targets, timeoutMs: wantedMs }) => {
      const timeoutMs = limited(wantedMs);
      const bytes = Math.min(LARGE_BYTES, this.cluster.shell.options.limits.frameBytesMax >> 1);
      // A lost transfer would block a shared connection.
      const rows = this.#peers(targets).filter(({ address }) => !sharesConnection(this.caller.dialable(address)));
      const all = rows.map(
        (row): Target => ({
          id: row.id,
          hello: (args) => this.caller.call(row.address, row.id, { op: 'hello', args }, timeoutMs),
          sendDatagrams: () => this.#sendMarks(row, token, 'large'),
        }),
      );
      return testLargePackets(all, { timeoutMs, bytes, clock: this.cluster.shell.options.ioClock });
    },
    events: ({ ageMsMax = Number.POSITIVE_INFINITY }) => {
      const nowMs = this.#host.clock.now();
      return { nowMs, entries: this.#journal.entries.filter(({ atMs }) => nowMs - atMs <= ageMsMax) };
    },
    forget: ({ id }) => {
      this.#checkChange();
      const row = this.cluster.shell.core.members.get(id);
      if (row && isActive(row)) {
        throw new GossipError('ERR_REFUSED', `${this.cluster.address} sees the member as ${row.state}`);
      }
      this.cluster.forget(id);
      this.cluster.logger.warn('an operator has removed a dead member', { id });
      return null;
    },
    recover: async ({ kind, name }) => {
      this.#checkChange();
      const found = this.#host.operables().find((one) => one.kind === kind && one.name === name);
      const recover = found?.actions?.recover;
      if (!recover) throw new GossipError('ERR_REFUSED', `${this.cluster.address} has no ${kind} "${name}" open`);
      this.cluster.logger.warn(`an operator has asked to recover the ${kind} "${name}"`);
      return (await recover({ confirmStopped: true })) === true;
    },
    relay: ({ to, call, timeoutMs }) => {
      if (call.op === 'relay') throw new GossipError('ERR_REFUSED', 'a relayed request cannot be relayed again');
      const row = this.#peer(to);
      if (!row) throw new GossipError('ERR_UNREACHABLE', `${this.cluster.address} does not know the member`);
      return this.caller.call(row.address, to, { op: call.op, args: call.args }, limited(timeoutMs));
    },
  };

  /** A full member that serves admin requests. An agent connects to no other address. */
  #peer(id: string): KnownMember | undefined {
    const row = this.cluster.shell.core.members.get(id);
    return row && !row.via && libraryOf(row) === 'current' ? row : undefined;
  }

  #peers(ids: readonly string[]): KnownMember[] {
    return ids.slice(0, TARGETS_MAX).flatMap((id) => this.#peer(id) ?? []);
  }

  #checkChange(): void {
    if (allowsChanges(this.#host)) return;
    const why = `${this.cluster.address} has no key, so it refuses changes; set a key or allowAdminWithoutKey`;
    throw new GossipError('ERR_REFUSED', why);
  }

  /** Starts to record the test datagrams of a token. @returns their senders so far, or `null` if it is new. */
  #listen(token: string): string[] | null {
    const key = token.slice(0, 32);
    const received = this.#received.get(key);
    if (received) return [...received];
    this.#received.set(key, new Set());
    for (const oldest of this.#received.keys()) if (this.#received.size > TOKENS_MAX) this.#received.delete(oldest);
    return null;
  }

  async #mark(frame: Uint8Array): Promise<void> {
    const { core, options } = this.cluster.shell;
    const mark = await readBody<{ token: string; from: string; to: string }>(frame, options.cipher);
    const received = mark?.to === core.self.id ? this.#received.get(mark.token) : undefined;
    if (mark && received && received.size < RECEIVED_MAX) received.add(String(mark.from).slice(0, 36));
  }

  /** Sends datagrams that the target records. @returns whether the path has datagrams. */
  async #sendMarks(row: KnownMember, token: string, size: 'small' | 'large'): Promise<boolean> {
    const { cipher, transport, ioClock } = this.cluster.shell.options;
    const address = this.caller.dialable(row.address);
    if (transport.datagramBytesMax === 0 || row.tcpOnly || address.includes('://')) return false;
    const from = size === 'large' ? largeSender(this.cluster.id) : this.cluster.id;
    const encode = (bytes: number) =>
      encodeFrame({ kind: MARK, id: randomId() }, { token, from, to: row.id, padding: padding(bytes) }, cipher);
    let frame = await encode(0);
    if (size === 'large') frame = await encode(Math.max(0, transport.datagramBytesMax - frame.length));
    for (let copies = MARKS[size]; copies > 0; copies--) {
      // A failed send shows up as a datagram that the target did not record.
      transport.send(address, frame, { reliable: false, connection: 'single' }).catch(() => {});
      if (copies > 1) await sleep(ioClock, MARK_PAUSE_MS, {});
    }
    return true;
  }

  /** Sends small datagrams to the target, and opens a new connection to it. */
  async #test(row: KnownMember, token: string, timeoutMs: number): Promise<PathTest> {
    const sentUdp = await this.#sendMarks(row, token, 'small');
    const tcp = await this.caller.call(row.address, row.id, { op: 'hello', args: {} }, timeoutMs).then(
      () => 'ok' as const,
      ({ code }: GossipError) => (code === 'ERR_KEY' ? 'wrong-key' : 'failed'),
    );
    return { to: row.id, tcp, sentUdp };
  }
}

function limited(timeoutMs: number): number {
  return timeoutMs > 0 ? Math.min(timeoutMs, TIMEOUT_MS_MAX) : 1;
}
