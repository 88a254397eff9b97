/** Inspects and repairs a cluster, from inside a member or from outside. The CLI and the dashboard use it. */
import { sleep } from '../../base/deadline.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import { PLATFORM_CLOCK, unixMs } from '../../base/io-clock.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { resolveLogger } from '../../base/logger.js';
import type { Cipher, Cluster, Transport } from '../../index.js';
import { agentOf } from './agent.js';
import { avoidedWorkerNotes, failingRequestNotes } from './call-faults.js';
import { Caller } from './caller.js';
import type { Result } from './calls.js';
import { earlierDeaths } from './deaths.js';
import { confirmed, diagnose, type Examination } from './diagnose.js';
import { examine, withNames } from './examine.js';
import { namesOf } from './names.js';
import { addReported, harmlessNotes } from './reported.js';
import { AdminSession, DEAD, type Entry, withoutRestarted } from './session.js';
import { summarize } from './status.js';
import { mergeJournals } from './timeline.js';
import { TokenGuard } from './token-guard.js';
import type { Admin, Diagnosis, Finding, Timeline } from './types.js';

/** The default timeout of one request. Source: guess, above a round trip between continents. */
export const TIMEOUT_MS = 3000;
/** The most resolved join addresses that are contacted. */
const ENTRIES_MAX = 64;
/** The pause before findings are checked again. Source: guess, enough for an election. */
const RECHECK_MS = 2000;

/** An {@link Admin} with its session, which the functions of `repairs.ts` take. */
export interface Operator extends Admin {
  readonly session: AdminSession;
}

/** The options of {@link connectAdmin}. */
export interface AdminOptions {
  /** A transport that has not been started. It need not listen. */
  readonly transport: Transport;
  readonly join: readonly string[];
  /** One cipher for each key that members may have, each able to decrypt with all keys. */
  readonly ciphers?: readonly Cipher[];
  /** If set, a member with another cluster name is an error. */
  readonly clusterName?: string | undefined;
  readonly timeoutMs?: number | undefined;
  /** Whether the transport sends a bearer token with each request. */
  readonly hasToken?: boolean;
  /** Told once that members were not tried directly, to protect that token. */
  readonly warn?: (message: string) => void;
  /** Whether an unresponsive address belongs to a gateway. Never rejects. */
  readonly isGateway?: (address: string) => Promise<boolean>;
}

/** Inspects the cluster of a full member. @throws GossipError `ERR_OPTION` for a leaf. */
export function adminOf(cluster: Cluster): Operator {
  if (cluster.shell.options.transport.gateways) {
    throw new GossipError('ERR_OPTION', 'a leaf cannot send admin requests; pass a full member');
  }
  const agent = agentOf(cluster);
  const own = async (): Promise<Entry> => ({
    id: cluster.id,
    address: cluster.address,
    route: (call) => agent.run(call),
  });
  return operate(
    new AdminSession(
      agent.caller,
      async () => new Map([[cluster.address, own()]]),
      TIMEOUT_MS,
      cluster.shell.options.ioClock,
    ),
    async () => {},
  );
}

/** Inspects a cluster without joining it. Nothing is sent until the first call. */
export async function connectAdmin(options: AdminOptions): Promise<Operator> {
  const { transport, join, ciphers = [], clusterName, timeoutMs = TIMEOUT_MS } = options;
  for (const address of join) transport.check?.(address);
  const caller = new Caller(transport, ciphers, PLATFORM_CLOCK);
  await transport.start({
    receive: (frame) => void caller.receive(frame),
    disconnected() {},
    count() {},
    logger: resolveLogger(undefined),
    limits: DEFAULT_LIMITS,
  });

  const guard = options.hasToken ? new TokenGuard(transport, options.warn ?? (() => {})) : undefined;
  const enter = async (at: string): Promise<Entry> => {
    const route: Entry['route'] = (call, ms) => caller.call(at, undefined, call, ms);
    const hello = (await route({ op: 'hello', args: {} }, timeoutMs).catch(async (error: GossipError) => {
      throw await explain(error, at, options);
    })) as Result<'hello'>;
    if (clusterName && hello.clusterName && hello.clusterName !== clusterName) {
      throw new GossipError('ERR_REFUSED', `${at} is in the cluster "${hello.clusterName}", not "${clusterName}"`);
    }
    guard?.entered(at, caller.dialable(hello.address));
    return { id: hello.id, address: hello.address, route: (call, ms) => caller.call(at, hello.id, call, ms) };
  };
  const findEntries = async (): Promise<Map<string, Promise<Entry>>> => {
    const lookups = await Promise.allSettled(join.map(async (one) => (await transport.lookup?.(one)) ?? [one]));
    const found = new Set(lookups.flatMap((one) => (one.status === 'fulfilled' ? one.value : [])));
    if (found.size > 0) return new Map([...found].slice(0, ENTRIES_MAX).map((at) => [at, enter(at)]));
    const failure = lookups.find((one) => one.status === 'rejected');
    throw failure?.reason ?? new GossipError('ERR_RESOLVE', `found no member behind ${join.join(', ')}`);
  };
  const mayDial = async (address: string) => guard?.allows(caller.dialable(address)) ?? true;
  const session = new AdminSession(caller, findEntries, timeoutMs, PLATFORM_CLOCK, mayDial, () => guard?.lost());
  return operate(session, () => transport.close());
}

/** Names the cause when a join address does not respond. */
async function explain(error: GossipError, address: string, options: AdminOptions): Promise<GossipError> {
  const { transport, isGateway } = options;
  if (/ECONNREFUSED/.test(errorMessage(error))) {
    return new GossipError('ERR_UNREACHABLE', `nothing listens at ${address}: the connection was refused`);
  }
  if (errorMessage(error).includes('the peer speaks HTTP')) {
    const fix = "pass the member's own port, or its full http:// or ws:// address";
    return new GossipError('ERR_UNREACHABLE', `${address} is an HTTP server; ${fix}`);
  }
  if (await isGateway?.(address)) {
    const origin = new URL(address.replace(/^http/i, 'ws')).origin;
    const fix = `pass an address from the members' ISOGOSSIP_JOIN, such as HOST:7946, or ${origin} if they share this port`;
    return new GossipError('ERR_REFUSED', `${address} is a gateway, which serves only browsers; ${fix}`);
  }
  if (error.code !== 'ERR_TIMEOUT') return error;
  if (transport.name === 'relay') {
    return new GossipError('ERR_TIMEOUT', `no response from ${address}: it has just crashed, or is paused`);
  }
  /** The start of a Go peer's request. A member responds to it or closes the connection at once. */
  const GO_REQUEST = Uint8Array.of(0x10, 0x40, 0, 0, 0, 0);
  const reacts = await transport.request(address, GO_REQUEST, { timeoutMs: 1000 }).then(
    () => true,
    (failure) => /without a response|status 400/.test(errorMessage(failure)),
  );
  // Our HTTP listener also closes the connection, so it looks the same.
  const fix = 'join an isogossip member, or pass its URL if it uses the HTTP or WebSocket transport';
  return reacts
    ? new GossipError('ERR_REFUSED', `${address} ignores admin requests, so it runs the Go library; ${fix}`)
    : new GossipError(
        'ERR_TIMEOUT',
        `no response from ${address}: it is paused, behind a firewall, or runs the Go library`,
      );
}

function operate(session: AdminSession, close: () => Promise<void>): Operator {
  return {
    session,
    close,
    members: () => session.members(false),
    async status({ calls } = {}) {
      const members = await session.members(true);
      const { responses, unanswered } = await session.requestAll(members, 'report', () => ({ held: true, calls }));
      const reports = responses.map(({ result }) => result);
      const dead = await earlierDeaths(session, members, reports);
      for (const { id, address } of dead) unanswered.push({ id, address, ...DEAD });
      const report = summarize(reports, withoutRestarted(unanswered, reports));
      return dead.length > 0 ? { ...report, earlierDeaths: dead } : report;
    },
    async events(): Promise<Timeline> {
      const members = await session.members(true);
      const { responses, unanswered } = await session.requestAll(members, 'events', () => ({}));
      const responders = responses.map(({ member }) => member);
      return { events: mergeJournals(responses, members), unanswered: withoutRestarted(unanswered, responders) };
    },
    doctor: () => doctor(session),
  };
}

async function doctor(session: AdminSession): Promise<Diagnosis> {
  const first = await examine(session);
  const found = diagnose(first);
  if (addReported(found, [first], unixMs(session.clock)).length === 0) {
    const healthy = diagnosisOf(first, []);
    return healthy.notes ? diagnosisOf(await withNames(session, first), []) : healthy;
  }
  await sleep(session.clock, RECHECK_MS, {});
  const facts = await withNames(session, await examine(session));
  return diagnosisOf(facts, addReported(confirmed(found, diagnose(facts)), [first, facts], unixMs(session.clock)));
}

function diagnosisOf(facts: Examination, findings: readonly Finding[]): Diagnosis {
  const { members, reports, unanswered } = facts;
  const names = namesOf(members, reports);
  const notes = [
    ...harmlessNotes(facts, findings),
    ...failingRequestNotes(reports, names),
    ...avoidedWorkerNotes(reports, names),
  ];
  return {
    findings,
    checked: reports.length,
    unanswered: withoutRestarted(unanswered, reports),
    ...(notes.length > 0 && { notes }),
  };
}
