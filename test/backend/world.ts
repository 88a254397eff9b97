/** Members on the simulated backend, driven by vitest's fake timers. */
import { afterEach, beforeEach, vi } from 'vitest';
import type { Backend } from '../../src/backend/backend.js';
import { type BackendMemberOptions, createBackendMember } from '../../src/backend/member.js';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import { type Cluster, createCluster } from '../../src/index.js';
import { type Host, type Link, SimulatedBackend } from '../system/application/backends/simulated-backend.js';
import { EPOCH_MS } from '../system/application/platform/node.js';

export const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);

const time: Host['time'] = {
  get nowMs() {
    return Date.now();
  },
  at: (ms, run) => setTimeout(run, Math.floor(ms - Date.now())),
};

/** It has no jitter, and one fault at a time, which affects all members. */
class TestBackend extends SimulatedBackend {
  override skewMs = -EPOCH_MS;
  override handshakeTrips = 0;

  constructor() {
    super(Object.assign(time, { world: { random: { unit: () => 0 } } }));
  }

  set fault(kind: 'down' | 'silent' | 'pooler' | 'full' | undefined) {
    this.outages.clear();
    if (kind) this.outages.add({ kind: kind === 'down' ? 'refused' : kind });
    if (kind === 'down') for (const link of this.links) link.reset('ECONNREFUSED');
  }

  get listeners(): Link[] {
    return [...this.links].filter(({ name }) => name);
  }

  /** This many of the next writes take effect, and get no response. */
  set lostResponses(count: number) {
    this.traps.written = Array(count).fill((link: Link) => Object.assign(link, { isDead: true }));
  }

  stop(): void {
    this.fault = 'down';
  }

  /** @param latencyMs - in each direction. */
  client(latencyMs = 1): Backend {
    const host: Host = { name: 'member', time, write: (send) => send(), queue: (_phase, run) => run() };
    this.latenciesMs.set(host, latencyMs);
    return this.adapter(host);
  }
}

/** Runs each test of a file in virtual time, with its own backend. */
export function withBackend() {
  const started: Cluster[] = [];
  const world = {
    backend: new TestBackend(),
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
    Object.assign(world, { backend: new TestBackend(), errors: [] });
  });
  afterEach(async () => {
    const closing = started.splice(0).map((cluster) => cluster.close());
    await pass(3000);
    vi.useRealTimers();
    await Promise.all(closing);
  });
  return world;
}
