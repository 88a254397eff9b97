/** A backend in memory, with faults that a test switches on. It uses the platform's timers, which tests replace. */
import { afterEach, beforeEach, vi } from 'vitest';
import { type Backend, type ConnectOptions, type Database, RefusedError } from '../../src/backend/backend.js';
import { type BackendMemberOptions, createBackendMember } from '../../src/backend/member.js';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import { type Cluster, createCluster } from '../../src/index.js';

export const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const wait = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const never = () => new Promise<never>(() => {});

class MemoryBackend {
  readonly records = new Map<string, { version: string; value: string }>();
  readonly entries = new Map<string, { id: string; address: string; untilMs: number }>();
  readonly listeners = new Map<string, (bytes: Uint8Array) => void>();
  readonly connections = new Set<ConnectOptions>();
  /** `down` refuses connections, `silent` never responds, `pooler` delivers no message, and `full` writes no record. */
  fault: 'down' | 'silent' | 'pooler' | 'full' | undefined;
  /** How much longer than a command each connect takes, also that of a listener. */
  connectMs = 0;
  /** This many of the next writes take effect, and get no response. */
  lostResponses = 0;
  /** Writes wait until this time, as for a slow disk. */
  stalledUntilMs = 0;
  commands = 0;
  #version = 0;

  stop(): void {
    this.fault = 'down';
    for (const { lost } of [...this.connections]) lost(new Error('the connection was reset'));
  }

  /** @param latencyMs - in each direction. */
  client(latencyMs = 1): Backend {
    const run = async <T>(command: () => T | Promise<T>) => {
      await wait(latencyMs);
      if (this.fault === 'down') throw new Error('ECONNREFUSED');
      if (this.fault === 'silent') await never();
      this.commands++;
      const result = await command();
      await wait(latencyMs);
      return result;
    };
    const connect = <T>(command: () => T) =>
      this.connectMs ? wait(this.connectMs).then(() => run(command)) : run(command);
    const open = (options: ConnectOptions): Database => {
      options.signal.throwIfAborted();
      this.connections.add(options);
      options.signal.addEventListener('abort', () => this.connections.delete(options));
      return {
        register: (entry, ttlMs) =>
          run(() => {
            this.entries.set(entry.id, { ...entry, untilMs: Date.now() + ttlMs });
            return this.fault === 'full' ? 'OOM' : undefined;
          }),
        registered: () => run(() => [...this.entries.values()].filter(({ untilMs }) => untilMs > Date.now())),
        read: (name, known) =>
          run(() => {
            const { version, value } = this.records.get(name) ?? {};
            return { nowMs: Date.now(), version, value: version === known ? undefined : value };
          }),
        write: (name, expected, value) =>
          run(async () => {
            if (this.fault === 'full') throw new RefusedError('OOM');
            if (Date.now() < this.stalledUntilMs) await wait(this.stalledUntilMs - Date.now());
            if (this.records.get(name)?.version !== expected) return undefined;
            const version = String(++this.#version);
            this.records.set(name, { version, value });
            return this.lostResponses > 0 && this.lostResponses-- ? never() : version;
          }),
        listen: (name, _bytesMax, receive) =>
          connect(() => void this.listeners.set(name, (bytes) => options.signal.aborted || receive(bytes))),
        publish: (messages) =>
          run(() => {
            if (this.fault !== 'pooler')
              for (const [name, bytes] of messages) this.listeners.get(name)?.(bytes.slice());
          }),
      };
    };
    return { label: 'memory://test', hasRelay: true, connect: (options) => connect(() => open(options)) };
  }
}

/** Runs each test of a file in virtual time, with its own backend. */
export function withBackend() {
  const started: Cluster[] = [];
  const world = {
    backend: new MemoryBackend(),
    errors: [] as string[],
    /** Starts a member, on the relay unless it is given a transport. */
    async start({ latencyMs, ...options }: Partial<BackendMemberOptions> & { latencyMs?: number } = {}) {
      const ignore = () => {};
      const logger = {
        debug: ignore,
        info: ignore,
        warn: ignore,
        error: (text: string) => void world.errors.push(text),
      };
      const all = { cipher: aesGcm([new Uint8Array(32).fill(1)]), logger, ...options };
      const cluster = await createBackendMember(world.backend.client(latencyMs), all, createCluster);
      started.push(cluster);
      return cluster;
    },
  };
  beforeEach(async () => {
    // Members load it on demand, which takes real time.
    await import('../../src/modules/admin/agent.js');
    vi.useFakeTimers();
    Object.assign(world, { backend: new MemoryBackend(), errors: [] });
  });
  afterEach(async () => {
    const closing = started.splice(0).map((cluster) => cluster.close());
    await pass(3000);
    vi.useRealTimers();
    await Promise.all(closing);
  });
  return world;
}
