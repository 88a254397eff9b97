/** Options of members' calls, stores, locks, elections, groups and gateways as people type them. Each error names the option and the fix. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { readArgs } from '../../src/cli/args.js';
import { json } from '../../src/codec/json.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { msgpackRaw } from '../../src/codec/msgpack-raw.js';
import { deflate } from '../../src/compressor/deflate.js';
import { snappy } from '../../src/compressor/snappy.js';
import { allowsOrigin, readOrigins } from '../../src/gateway/admission.js';
import { type Cluster, createCluster, defineMessage, defineRequest } from '../../src/index.node.js';
import { followGoLeader } from '../../src/modules/election/go.js';
import { createElection, type Election } from '../../src/modules/election/index.js';
import { createDataGroup, createGroup, type Group } from '../../src/modules/group/index.js';
import { createLocks, type Locks } from '../../src/modules/lock/index.js';
import { createQuorum } from '../../src/modules/quorum/index.js';
import { storeFile } from '../../src/modules/store/file.node.js';
import { indexedDbStorage } from '../../src/modules/store/indexed-db.js';
import { createStore, type Store } from '../../src/modules/store/store.js';
import { createSimulation } from '../../src/testing/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { gossipV1 } from '../../src/v1.js';

let cluster: Cluster;
let store: Store;
let locks: Locks;
let election: Election;
let group: Group;

beforeAll(async () => {
  cluster = await createCluster({ transport: createMemoryNetwork().transport({ address: 'a' }) });
  store = await createStore(cluster);
  locks = await createLocks(cluster, { voters: ['a'] });
  election = await createElection(cluster, { name: 'e', voters: ['a'] });
  group = createGroup(cluster);
});
afterAll(() => cluster.close());

/** Bypasses the type check, as a JavaScript caller does. */
const any = (value: unknown) => value as never;
const startWith = (rememberPeers: string) =>
  createCluster({ transport: createMemoryNetwork().transport(), rememberPeers });
const stop = new AbortController();
const notASignal = 'option signal is an object (AbortController); it must be an AbortSignal';
const note = defineMessage(129);
const question = defineRequest(130);

describe('an error names the option and the fix', () => {
  const cases: [message: string, call: () => unknown][] = [
    [
      'option tags is unknown; did you mean tag? Valid names: tag, reliable',
      () => cluster.broadcast(note, 1, any({ tags: ['web'] })),
    ],
    ['option tag is null; omit it', () => cluster.broadcast(note, 1, { tag: any(null) })],
    ['option tag is an object (Array); it must be a string', () => cluster.broadcast(note, 1, { tag: any(['web']) })],
    ['option tag is unknown; valid names: reliable', () => cluster.send(cluster.id, note, 1, any({ tag: 'web' }))],
    [
      'option timeout is unknown; did you mean timeoutMs?',
      () => cluster.request(cluster.id, question, 1, any({ timeout: 5 })),
    ],
    [notASignal, () => cluster.request(cluster.id, question, 1, { signal: any(stop) })],
    [notASignal, () => cluster.join('b', { signal: any(stop) })],
    ['the options argument is the string "b:2"; it must be an object', () => cluster.join('a:1', any('b:2'))],
    ['event join is unknown; did you mean joined? Valid names: joined, state', () => cluster.on(any('join'), () => {})],
    ['option handler is undefined; it must be a function', () => cluster.on(note, any(undefined))],
    ['option handler is undefined; it must be a function', () => cluster.handle(question, any(undefined))],
    ['option metadata is the string "zone=eu"; it must be a plain object', () => cluster.setMetadata(any('zone=eu'))],
    ['option metadata is null; it must be a plain object', () => cluster.setMetadata(any(null))],
    ['option ttl is unknown; did you mean ttlMs? Valid names: ttlMs, acks', () => store.set('k', 1, any({ ttl: 5 }))],
    ['option ttlMs is the string "5"; it must be a number', () => store.register('k').set(1, { ttlMs: any('5') })],
    ['option ttlMs is unknown; valid names: acks, timeoutMs', () => store.delete('k', any({ ttlMs: 5 }))],
    ['option ack is unknown; did you mean acks?', () => store.map('k').set('f', 1, any({ ack: 1 }))],
    ['option element is an object (Object); it must be a string', () => store.setOf('k').add(any({ id: 1 }))],
    ['option by is the string "1"; it must be a number', () => store.counter('k').increment(any('1'))],
    ['option prefx is unknown; did you mean prefix?', () => store.keys(any({ prefx: 'a' }))],
    ['option prefx is unknown; did you mean prefix?', () => store.watch(any({ prefx: 'a' }), () => {})],
    ['option prefix is undefined; it must be a string', () => store.watch(any({}), () => {})],
    ['option schema is an object (Object); it must be a Standard Schema', () => defineMessage(129, any({ a: 1 }))],
    // Without this error, requests would go unvalidated.
    ['pass { request: schema }', () => defineRequest(130, any({ def: {}, '~standard': {} }))],
    ['pass { request: schema }', () => defineRequest(130, any(Object.assign(() => {}, { '~standard': {} })))],
    ['option reqest is unknown; did you mean request?', () => defineRequest(130, any({ reqest: {} }))],
    ['option response is an object (Object); it must be', () => defineRequest(130, any({ response: {} }))],
    [notASignal, () => store.changes('k', { signal: any(stop) })],
    [
      'option tombstoneMs is the string "9"; it must be',
      () => createStore(cluster, { name: 'b', tombstoneMs: any('9') }),
    ],
    ['option path is missing or empty', () => storeFile({ path: '' })],
    ['option path is ~/x.store: ~ is not expanded', () => storeFile({ path: '~/x.store' })],
    ['option rememberPeers is ~/peers.json: ~ is not expanded', () => startWith('~/peers.json')],
    ['option rememberPeers.load is undefined; it must be a function', () => startWith(any(new URL('file:///peers')))],
    ['--key-file is ~/key: ~ is not expanded', () => readArgs(['member', '--key-file=~/key'])],
    ['option file is unknown; valid names: path, sync', () => storeFile(any({ file: 'x' }))],
    ['option name is missing or empty', () => indexedDbStorage({ name: '' })],
    ['option timeout is unknown; did you mean timeoutMs?', () => locks.acquire('l', any({ timeout: 5 }))],
    [
      'option timeoutMs is the string "5"; it must be a number above 0',
      () => locks.tryAcquire('l', { timeoutMs: any('5') }),
    ],
    [notASignal, () => locks.withLock('l', () => 1, { signal: any(stop) })],
    ['option ttlMs is unknown; did you mean', () => createLocks(cluster, any({ voters: ['a'], ttlMs: 5 }))],
    [
      'option lease is unknown; did you mean leaseMs?',
      () => createElection(cluster, any({ name: 'x', voters: ['a'], lease: 5 })),
    ],
    ['event electd is unknown; did you mean elected?', () => election.on(any('electd'), () => {})],
    ['option timeout is unknown', () => election.changeVoters(['a'], any({ timeout: 5 }))],
    [
      'option machine is a function; it must be an object',
      () => createQuorum(cluster, { name: 'q', voters: ['a'], machine: any(() => {}) }),
    ],
    ['option stands is unknown; did you mean stand?', () => followGoLeader(cluster, any({ stands: true }))],
    [
      'event leader is unknown; valid names: change',
      () => followGoLeader(cluster, { stand: false }).on(any('leader'), () => {}),
    ],
    ['option timeout is unknown; did you mean timeoutMs?', () => cluster.leave(any({ timeout: 5 }))],
    ['option depth is unknown; did you mean depthMax?', () => msgpack(any({ depth: 5 }))],
    ['option depth is unknown; did you mean depthMax?', () => msgpackRaw(any({ depth: 5 }))],
    ['option depth is unknown; did you mean depthMax?', () => json(any({ depth: 5 }))],
    ['option level is unknown; valid names: none', () => (deflate as (options: object) => unknown)({ level: 9 })],
    ['option level is unknown; valid names: none', () => (snappy as (options: object) => unknown)({ level: 9 })],
    ['option codec is unknown; valid names: datagrams', () => (gossipV1 as (options: object) => unknown)({ codec: 1 })],
    ['option adress is unknown; did you mean address?', () => createMemoryNetwork().transport(any({ adress: 'a' }))],
    ['option member is unknown; did you mean members?', () => createSimulation(any({ seed: 1, member: 3 }))],
    [
      'option network.los is unknown; did you mean loss?',
      () => createSimulation({ seed: 1, network: any({ los: 1 }) }),
    ],
    ['option tag is unknown; did you mean tags?', () => createSimulation({ seed: 1 }).addMember(any({ tag: ['a'] }))],
    ['event enter is unknown; did you mean entered?', () => group.on(any('enter'), () => {})],
    ['option tag is unknown; valid names: reliable', () => group.broadcast(note, 1, any({ tag: 'web' }))],
    ['option timeout is unknown; did you mean timeoutMs?', () => group.request(question, 1, any({ timeout: 5 }))],
    ['option wher is unknown; did you mean where?', () => createGroup(cluster, any({ wher: {} }))],
    ['option creates is unknown; did you mean create?', () => createDataGroup(cluster, any({ creates: () => 1 }))],
  ];
  test.each(cases)('%s', async (message, call) => {
    const error = { code: 'ERR_OPTION', message: expect.stringContaining(message) };
    await expect((async () => call())()).rejects.toMatchObject(error);
  });
});

test('normalizes origins to the form that browsers send', () => {
  const allowed = (origins: string[], origin: string) => allowsOrigin(readOrigins(origins), origin, 'gateway');
  for (const typed of ['https://a.test/', 'https://A.Test', ' https://a.test ', 'https://a.test:443', '*'])
    expect(allowed([typed], 'https://a.test'), typed).toBe(true);
  expect(allowed(['chrome-extension://abc'], 'chrome-extension://abc')).toBe(true);
  for (const other of ['http://a.test', 'https://b.test', 'null', 'https://a.test:8443'])
    expect(allowed(['https://a.test/'], other), other).toBe(false);
});
