/**
 * One member as a process, using the built package. It takes its options as a JSON argument, and prints events as JSON
 * lines. Each input line names one of `COMMANDS`, with arguments and a `ref`, and gets a response.
 */
import process from 'node:process';
import { createInterface } from 'node:readline';
import { type ClusterEvent, createCluster, defineMessage, defineRequest, type LogMethod } from 'isogossip';
import { aesGcm } from 'isogossip/cipher/aes-gcm';
import { createElection } from 'isogossip/election';
import { createLocks, type Lock } from 'isogossip/lock';
import { createStore } from 'isogossip/store';
import { socketTransport } from 'isogossip/transport/socket';

/** How to start a member. */
export interface MemberOptions {
  name: string;
  bind: string;
  advertise?: string;
  id?: string;
  /** Seed addresses. */
  join?: string[];
  joinTimeoutMs?: number;
  /** The voters' addresses. Enables locks and an election. */
  voters?: string[];
  /** Enables an election with this many automatic voters. */
  expect?: number;
  /** Hexadecimal. */
  key?: string;
  version?: string;
  /** The initial offset of its wall clock, in seconds. */
  clockS?: number;
}

/** A line of its output. */
export type Line =
  | { event: 'started'; id: string }
  /** The states of all known members by id, after each change. */
  | { event: 'members'; members: Record<string, string> }
  /** A broadcast arrived. */
  | { event: 'heard'; from: string; text: string }
  | { event: 'log'; level: string; message: string; fields?: Record<string, unknown> }
  | { event: 'answer'; ref: number; value?: unknown; error?: { code?: string; message: string } };

export type Commands = typeof COMMANDS;

const print = (line: Line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const log =
  (level: string): LogMethod =>
  (message, fields) =>
    print({ event: 'log', level, message, ...(fields && { fields }) });

const options = JSON.parse(process.argv[1] ?? '') as MemberOptions;
const { name, bind, advertise, id, join, joinTimeoutMs, voters, expect, key, version, clockS = 0 } = options;
const cipher = key ? aesGcm([Buffer.from(key, 'hex')]) : undefined;

/** The offset of the wall clock. The monotonic clock is unaffected. */
let wrongMs = clockS * 1000;
const rightNow = Date.now;
Date.now = () => rightNow() + wrongMs;

const cluster = await createCluster({
  transport: socketTransport({ bind, ...(advertise && { advertise }) }),
  metadata: { name },
  logger: { debug: () => {}, info: log('info'), warn: log('warn'), error: log('error') },
  ...(id && { id }),
  ...(cipher ? { cipher } : { allowUnencrypted: true }),
  ...(expect && { tags: ['voter'] }),
  ...(version && { applicationVersion: version }),
  ...(join && { join }),
  ...(joinTimeoutMs && { timing: { joinTimeoutMs } }),
});

const word = defineMessage<string>(129);
const echo = defineRequest<string, string>(130);
cluster.on(word, ({ data, from }) => print({ event: 'heard', from: from.id, text: data }));
cluster.handle(echo, ({ data }) => data);

/** Shorter than the defaults to keep tests fast, but long enough for a busy machine. */
const timing = { leaseMs: 1000, sessionTtlMs: 10_000 };
const locks = voters && (await createLocks(cluster, { voters, ...timing }));
const electors = voters ?? (expect ? { tag: 'voter', expect } : undefined);
const election =
  electors && (await createElection(cluster, { name: 'chief', voters: electors, leaseMs: timing.leaseMs }));
const store = await createStore(cluster);
let lock: Lock | undefined;

const COMMANDS = {
  /** Acquires the only lock. @returns its token, and when it was granted. */
  acquire: async (timeoutMs: number) => {
    lock = await locks?.acquire('the lock', { timeoutMs });
    return { token: lock?.token ?? 0, atMs: Date.now() };
  },
  /** @returns the token of its lock (0 without one), and until when it considers the lock valid. */
  held: () => ({
    token: lock && !lock.signal.aborted ? lock.token : 0,
    untilMs: Date.now() + (lock?.remainingMs ?? 0),
  }),
  /** Has the voters confirm the lock. */
  extend: async () => void (await lock?.extend()),
  release: () => lock?.release(),
  /** @returns the token of its leadership, 0 when it does not lead. */
  leads: () => (election?.isLeader() ? (election.token ?? 0) : 0),
  /** Writes or deletes a key, and waits for two other members. */
  write: ({ key, value }: { key: string; value?: string }) => {
    const options = { acks: 2, timeoutMs: 3000 };
    return value === undefined ? store.delete(key, options) : store.set(key, value, options);
  },
  read: () => Object.fromEntries(store.keys().map((key) => [key, store.get(key)])),
  /** Shuts down as the guides recommend. */
  close: async () => {
    await locks?.close();
    await election?.close();
    await store.close();
    await cluster.leave();
  },
  /** Sets the offset of its wall clock. */
  setClock: (seconds: number) => {
    wrongMs = seconds * 1000;
  },
  setKey: (hex: string) => cipher?.keyring.replace([Buffer.from(hex, 'hex')]),
  /** Becomes a gateway that exposes everything. */
  openGateway: async () => {
    const { createGateway } = await import('isogossip/gateway');
    await createGateway(cluster, { url: 'ws://gateway.test/', authorize: () => true, expose: '*' });
  },
  join: (addresses: string[]) => cluster.join(addresses),
  broadcast: (text: string) => cluster.broadcast(word, text),
  /** Sends concurrent requests. @returns the error of each that failed, by id. */
  ask: async ({ ids, text }: { ids: string[]; text: string }) => {
    const failed: Record<string, string> = {};
    await Promise.all(
      ids.map((to) =>
        cluster.request(to, echo, text, { timeoutMs: 1000 }).catch((error: Error) => {
          failed[to] = error.message;
        }),
      ),
    );
    return failed;
  },
  leave: () => cluster.leave(),
};

const printMembers = () =>
  print({ event: 'members', members: Object.fromEntries(cluster.members().map(({ id, state }) => [id, state])) });
const changes: ClusterEvent['type'][] = ['joined', 'state', 'left', 'removed'];
for (const change of changes) cluster.on(change, printMembers);
print({ event: 'started', id: cluster.id });
printMembers();

createInterface({ input: process.stdin }).on('line', async (line) => {
  const { ref, command, args } = JSON.parse(line) as { ref: number; command: keyof Commands; args: [never] };
  try {
    print({ event: 'answer', ref, value: await COMMANDS[command](...args) });
  } catch (error) {
    const { code, message } = error as Error & { code?: string };
    print({ event: 'answer', ref, error: { message, ...(code && { code }) } });
  }
});
