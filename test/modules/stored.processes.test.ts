/** Files that releases have written, opened by today's code with no other member to learn from. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { peerFile } from '../../src/cluster/peers/peer-file.node.js';
import { type ClusterOptions, createCluster, type MemberId } from '../../src/index.node.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { voterFile } from '../../src/modules/quorum/file.node.js';
import type { QuorumStorage } from '../../src/modules/quorum/index.js';
import { storeFile } from '../../src/modules/store/file.node.js';
import { createStore } from '../../src/modules/store/store.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { change, contentOf, entriesOf, readCopy } from '../support/stored/content.js';
import {
  CHANGED,
  CONTENT,
  expectEntries,
  expectLocks,
  fixture,
  jsonFixture,
  KEEP_TOMBSTONES,
  takeLock,
  type WrittenLocks,
} from '../support/stored/fixtures.js';
import { expectCopies } from '../support/stored/users.js';

const VOTER = '01900000-0000-7000-8000-000000000001' as MemberId;
const SOON = { timeout: 15_000 };

async function start(options: Partial<ClusterOptions> = {}) {
  const cluster = await createCluster({ transport: createMemoryNetwork().transport(), ...options });
  onTestFinished(() => cluster.close());
  return cluster;
}

async function copyOf(commit: string, name: string): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  await writeFile(join(folder, 'file'), fixture(commit, name));
  return join(folder, 'file');
}

test.each(['6565b9f', '5be66b6', 'f7286fc', '361a4d9c', 'adfc424c'])(
  'a store file of %s opens whole',
  async (commit) => {
    // This one did not save a date's nanoseconds.
    const unsaved = commit === '6565b9f' ? { nanoseconds: undefined } : {};
    const path = await copyOf(commit, 'store.bin');
    const open = async (options = {}) => createStore(await start(), { storage: storeFile({ path }), ...options });
    const kept = await open(KEEP_TOMBSTONES);
    expectEntries(entriesOf(kept), commit, 'store');
    await kept.close();

    await writeFile(path, fixture(commit, 'store.bin'));
    const store = await open();
    expect(contentOf(store)).toEqual({ ...CONTENT, ...unsaved });
    await change(store);
    await store.close();
    const reopened = await open();
    expect(contentOf(reopened)).toEqual({ ...CHANGED, ...unsaved });
    await reopened.close();
  },
);

test("each copy in a leaf's file of adfc424c opens whole", async () => {
  const path = await copyOf('adfc424c', 'store-users.bin');
  await expectCopies('adfc424c', 'store-users', async (gateway, ticket, changes) => {
    const leaf = await start({ transport: webSocketTransport({ gateways: [gateway], ticket }) });
    await leaf.join();
    return readCopy(await createStore(leaf, { storage: storeFile({ path }), ...KEEP_TOMBSTONES }), changes);
  });
});

/** Starts the voter twice, and uses its locks each time. */
async function expectVoter(commit: string, storage: () => QuorumStorage): Promise<void> {
  const saved = jsonFixture<{ id: string; term: number }>(commit, 'quorum-state.json');
  expect(await storage().load()).toEqual(saved);
  let written = jsonFixture<WrittenLocks>(commit, 'voter.locks.json');
  for (let starts = 0; starts < 2; starts++) {
    const cluster = await start({ id: VOTER });
    const locks = await createLocks(cluster, { voters: [VOTER], leaseMs: 300, storage: storage() });
    await expectLocks(locks, written);
    written = await takeLock(locks, written);
    await locks.close();
    await cluster.close();
  }
  const { id, term } = (await storage().load()) as typeof saved;
  expect(id).toBe(saved.id);
  expect(term).toBeGreaterThan(saved.term);
}

test.each(['6565b9f', '5be66b6', 'f7286fc', '48d913d', '361a4d9c', 'adfc424c'])(
  'a saved quorum state of %s opens whole',
  async (commit) => {
    let json = fixture(commit, 'quorum-state.json').toString();
    await expectVoter(commit, () => ({
      load: () => JSON.parse(json),
      save(state) {
        json = JSON.stringify(state);
      },
    }));
  },
);

test.each([
  ['6565b9f', 'quorum-state.json', '{'],
  ['f7286fc', 'voter.gz', 'isogossip voter 1\n'],
  ['48d913d', 'voter.gz', 'isogossip voter 2\n'],
  ['361a4d9c', 'voter.gz', 'isogossip voter 2\n'],
  ['adfc424c', 'voter.gz', 'isogossip voter 2\n'],
])('a voter file of %s opens whole', async (commit, name, header) => {
  expect(fixture(commit, name).toString('latin1', 0, header.length)).toBe(header);
  const path = await copyOf(commit, name);
  await expectVoter(commit, () => voterFile({ path }));
});

test.each(['5be66b6', '361a4d9c', 'adfc424c'])('remembered peers of %s lead back to each peer', async (commit) => {
  const rememberPeers = await copyOf(commit, 'peers.json');
  for (const address of ['memory-1', 'memory-2']) {
    const network = createMemoryNetwork();
    const peer = await start({ transport: network.transport({ address }) });
    await writeFile(rememberPeers, fixture(commit, 'peers.json'));
    const restarted = await start({ transport: network.transport({ address: 'restarted' }), rememberPeers });
    await expect.poll(() => restarted.member(peer.id)?.state, SOON).toBe('alive');
    await restarted.close();
  }
});

test.each(['5be66b6', '361a4d9c', 'adfc424c'])('remembered peers of %s take a new peer', async (commit) => {
  const path = await copyOf(commit, 'peers.json');
  const network = createMemoryNetwork();
  await start({ transport: network.transport({ address: 'new' }) });
  await start({ transport: network.transport({ address: 'restarted' }), join: 'new', rememberPeers: path });
  await expect.poll(() => peerFile(path).load(), SOON).toContain('new');
});
