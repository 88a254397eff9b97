/**
 * Uses each part of the package that touches the operating system once, on loopback. It needs no test runner, so that
 * it runs on the oldest Node. Run it in a built checkout, or copy it into a project with the package.
 */
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, statSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { defineMessage, defineRequest } from 'isogossip';
import { connect } from 'isogossip/client';
import { deflate } from 'isogossip/compressor/deflate';
import { createLocks } from 'isogossip/lock';
import { voterFile } from 'isogossip/quorum/file';
import { startCluster, startServer } from 'isogossip/server';
import { createStore } from 'isogossip/store';
import { storeFile } from 'isogossip/store/file';

const STEP_MS_MAX = 90_000;
const { deno, bun, node } = process.versions;

const folder = mkdtempSync(join(tmpdir(), 'isogossip ü 山 '));
const keyFile = join(folder, 'cluster-key');

/** @param {import('isogossip/server').StartClusterOptions} [options] */
const member = (options) => startCluster({ env: {}, bind: '127.0.0.1:0', keyFile, ...options });

/** @type {Record<string, () => Promise<void>>} */
const steps = {
  async 'a key from the CLI, as Windows PowerShell saves it'() {
    const cli = join(createRequire(import.meta.url).resolve('isogossip/package.json'), '../dist/cli/main.js');
    const key = execFileSync(process.execPath, [...(deno ? ['run', '-A'] : []), cli, 'keygen'], {
      encoding: 'utf8',
      timeout: STEP_MS_MAX,
    });
    assert.match(key, /^[\da-f]{64}\n$/);
    writeFileSync(keyFile, Buffer.from(`\ufeff${key.trim()}\r\n`, 'utf16le'));
  },

  async 'requests between members, compressed one way'() {
    const echo = defineRequest('echo');
    const ada = await member({ compressor: deflate() });
    const ben = await member({ join: ada.address });
    ben.handle(echo, ({ data }) => data);
    await ada.waitFor({ members: 2 });
    for (const length of [1, 10_000, 3_000_000]) {
      const text = 'x'.repeat(length);
      assert.ok((await ada.request(ben.id, echo, text, { timeoutMs: STEP_MS_MAX })) === text);
    }
    await ben.leave();
    await ada.leave();
  },

  async 'a channel over WebSocket'() {
    const news = defineMessage('news');
    const server = await startServer({ env: {}, authorize: () => true, expose: [news], authorizeChannel: () => true });
    const http = createServer();
    server.attach(http);
    await once(http.listen(0, '127.0.0.1'), 'listening');
    const client = connect(`ws://127.0.0.1:${http.address().port}/gossip`);
    const received = [];
    (await client.subscribe('lobby')).on(news, ({ data }) => received.push(data));
    const sent = Array.from({ length: 200 }, (_, at) => 'x'.repeat(at * 10));
    for (const text of sent) await server.channels.publish('lobby', news, text);
    while (received.length < sent.length) await sleep(50);
    assert.deepEqual(received, sent);
    await client.close();
    await server.close();
    http.close();
  },

  async 'durable stores with names that Windows reserves'() {
    const path = join(folder, 'backend');
    const spellings = [`file:${path}`, pathToFileURL(path).href, `file:${path.replaceAll('\\', '/')}`];
    for (const [round, backend] of spellings.entries()) {
      const cluster = await member({ backend, clusterName: 'aux' });
      for (const name of ['plans', 'Plans', 'a:b*?"<>|\\c', 'con', 'nul.', '..']) {
        const store = await createStore(cluster, { name, durable: true });
        assert.equal(store.get('key'), round === 0 ? undefined : `${name} ${round - 1}`);
        await store.set('key', `${name} ${round}`);
      }
      await cluster.leave();
    }
  },

  async 'locks in a directory'() {
    const cluster = await member({ backend: `file:${join(folder, 'locks')}` });
    await tokensRise(await createLocks(cluster, { sessionTtlMs: 4000 }), 0);
    await cluster.leave();
  },

  async 'a store file, compacted and reopened'() {
    const path = join(folder, 'new', 'store');
    for (const saved of [undefined, 99]) {
      const cluster = await member();
      const store = await createStore(cluster, { storage: storeFile({ path }) });
      assert.equal(store.get('key')?.count, saved);
      for (let count = 0; count < 100; count++) await store.set('key', { count, padding: 'x'.repeat(30_000) });
      await cluster.leave();
      assert.ok(statSync(path).size < 2_000_000);
    }
  },

  async 'a voter file, reopened'() {
    const id = crypto.randomUUID();
    let token = 0;
    for (let round = 0; round < 2; round++) {
      const cluster = await member({ id });
      const storage = voterFile({ path: join(folder, 'voters', 'locks') });
      token = await tokensRise(await createLocks(cluster, { voters: [id], storage }), token);
      await cluster.leave();
    }
  },
};

/**
 * @param {import('isogossip/lock').Locks} locks
 * @param {number} earlier - a token that all new ones must exceed.
 * @returns {Promise<number>} the last token.
 */
async function tokensRise(locks, earlier) {
  let token = earlier;
  for (let count = 0; count < 20; count++) {
    const lock = await locks.acquire('job');
    assert.ok(lock.token > token);
    token = lock.token;
    await lock.release();
  }
  return token;
}

console.log(`${deno ? `Deno ${deno}` : bun ? `Bun ${bun}` : `Node ${node}`} on ${process.platform}`);
for (const [name, step] of Object.entries(steps)) {
  const timer = setTimeout(() => assert.fail(`${name}: did not end within ${STEP_MS_MAX} ms`), STEP_MS_MAX);
  await step();
  clearTimeout(timer);
  console.log(`ok ${name}`);
}
// Only an idle voter closes its file, and Windows may not delete the folder before that.
await rm(folder, { recursive: true, maxRetries: 10 });
