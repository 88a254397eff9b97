/**
 * One member as a process of the built package. Its argument is its options as JSON. It prints what happens as lines of JSON, and answers
 * each line of its input, a command of `COMMANDS` with its arguments and a `ref`.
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
  /** Where others may be. */
  join?: string[];
  joinTimeoutMs?: number;
  /** With them it has locks and an election: the addresses of those that vote. */
  voters?: string[];
  /** With it, it has an election with so many automatic voters. */
  expect?: number;
  /** Hexadecimal. */
  key?: string;
  version?: string;
  /** By how many seconds its wall clock is wrong at first. */
  clockS?: number;
}

/** A line of its output. */
export type Line =
  | { event: 'started'; id: string }
  /** Everybody it knows, ids and states, after each change. */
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

/** The process sees this wall clock. Its monotonic one is right. */
let wrongMs = clockS * 1000;
const rightNow = Date.now;
Date.now = () => rightNow() + wrongMs;

const cluster = await createCluster({
  transport: socketTransport({ bind, ...(advertise && { advertise }) }),
  metadata: { name },
  logger: { debug: () => {}, info: log('info'), warn: log('warn'), error: log('error') },
  ...(id && { id }),
  ...(cipher && { cipher }),
  ...(expect && { tags: ['voter'] }),
  ...(version && { applicationVersion: version }),
  ...(join && { join }),
  ...(joinTimeoutMs && { timing: { joinTimeoutMs } }),
});

const word = defineMessage<string>(129);
const echo = defineRequest<string, string>(130);
cluster.on(word, ({ data, from }) => print({ event: 'heard', from: from.id, text: data }));
cluster.handle(echo, ({ data }) => data);

/** In ms: shorter than the defaults, so that situations are, and long enough for a machine that is busy. */
const timing = { leaseMs: 1000, sessionTtlMs: 10_000 };
const locks = voters && (await createLocks(cluster, { voters, ...timing }));
const electors = voters ?? (expect ? { tag: 'voter', expect } : undefined);
const election =
  electors && (await createElection(cluster, { name: 'chief', voters: electors, leaseMs: timing.leaseMs }));
const store = await createStore(cluster);
let lock: Lock | undefined;

const COMMANDS = {
  /** Waits for the one lock that there is. @returns its token, and when it was granted. */
  acquire: async (timeoutMs: number) => {
    lock = await locks?.acquire('the lock', { timeoutMs });
    return { token: lock?.token ?? 0, atMs: Date.now() };
  },
  /** @returns the token of the lock it holds, and until when it does at least, as far as it knows; 0 when it holds none. */
  held: () => ({
    token: lock && !lock.signal.aborted ? lock.token : 0,
    untilMs: Date.now() + (lock?.remainingMs ?? 0),
  }),
  /** Has the voters confirm the lock. */
  extend: async () => void (await lock?.extend()),
  release: () => lock?.release(),
  /** @returns the token of its leadership, 0 when it does not lead. */
  leads: () => (election?.isLeader() ? (election.token ?? 0) : 0),
  /** Writes a key, or deletes it. @returns when more than half have it. */
  write: ({ key, value }: { key: string; value?: string }) => {
    const options = { acks: 'majority', timeoutMs: 3000 } as const;
    return value === undefined ? store.delete(key, options) : store.set(key, value, options);
  },
  read: () => Object.fromEntries(store.keys().map((key) => [key, store.get(key)])),
  /** Ends as the guides say. */
  close: async () => {
    await locks?.close();
    await election?.close();
    await store.close();
    await cluster.leave();
  },
  /** Sets by how many seconds its wall clock is wrong. */
  setClock: (seconds: number) => {
    wrongMs = seconds * 1000;
  },
  setKey: (hex: string) => cipher?.keyring.replace([Buffer.from(hex, 'hex')]),
  /** Becomes a gateway without `expose`. */
  openGateway: async () => {
    const { createGateway } = await import('isogossip/gateway');
    await createGateway(cluster, { url: 'ws://gateway.test/' });
  },
  join: (addresses: string[]) => cluster.join(addresses),
  broadcast: (text: string) => cluster.broadcast(word, text),
  /** Asks others at the same time. @returns those that did not answer, and why. */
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
