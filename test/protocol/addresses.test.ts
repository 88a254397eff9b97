/** Addresses that are lists: finding a member by one part, and choosing the part for a Go peer. */
import { assert, test } from 'vitest';
import { addressParts, sharesPart, v1Part } from '../../src/protocol/addresses.js';
import { createV1Rules } from '../../src/protocol/go/rules.js';
import { recordOf } from '../support/fake-context.js';
import { idOf, oneCore } from '../support/one-core.js';

test('parts of addresses', () => {
  assert.deepEqual(addressParts('a:1'), ['a:1']);
  assert.deepEqual(addressParts('a:1 ws://a/'), ['a:1', 'ws://a/']);
  assert.equal(addressParts('x '.repeat(100)).length, 8);
  assert.ok(sharesPart('a:1', 'a:1'));
  assert.ok(sharesPart('ws://a/', 'a:1 ws://a/'));
  assert.ok(sharesPart('b:1 ws://a/', 'a:1 ws://a/'));
  assert.ok(!sharesPart('a', 'a:1 ws://a/'));
});

test('gives a Go peer a matching part, never a WebSocket', () => {
  const cases: [string, string, string | undefined][] = [
    ['a:1', 'b:1', 'a:1'],
    ['a:1', 'https://b/', 'a:1'],
    ['ws://a/', 'b:1', undefined],
    ['WSS://a/ srv+wss://a/', 'b:1', undefined],
    ['ws://a/ a:1', 'b:1', 'a:1'],
    ['a:1 https://a/', 'https://b/', 'https://a/'],
    ['https://a/ a:1', 'b:1', 'a:1'],
    ['https://a/ a:1', 'srv+_gossip._tcp.b', 'a:1'],
    ['https://a/ a:1', '', 'a:1'],
    ['https://a/ http://a/', 'b:1', 'https://a/'],
  ];
  for (const [address, peer, told] of cases) assert.equal(v1Part(address, peer), told, `${address} to ${peer}`);
});

const coreAt = (address: string) => oneCore({ address, goRules: createV1Rules });

test('a broken connection is evidence while its address is listed', () => {
  const core = coreAt('a:1');
  const row = core.members.merge(recordOf(1, { address: 'b:1 ws://b/' }), idOf(0));
  assert.ok(row);
  const found = (...addresses: string[]) => addresses.map((address) => core.members.atAddress(address).length);
  assert.deepEqual(found('b:1 ws://b/', 'b:1', 'ws://b/', 'ws://c/'), [1, 1, 1, 0]);
  core.handle({ type: 'disconnected', address: 'ws://b/' }, 1);
  assert.equal(core.stats().evidence, 1);
  core.members.setAddress(row, 'b:1 ws://c/');
  assert.deepEqual(found('b:1 ws://b/', 'b:1', 'ws://b/', 'ws://c/'), [0, 1, 0, 1]);
  core.members.remove(idOf(1));
  assert.deepEqual(found('b:1 ws://c/', 'b:1', 'ws://c/'), [0, 0, 0]);
});

test('a member that Go peers cannot dial has no Go rules', () => {
  for (const [address, speaks] of [
    ['a:1', true],
    ['ws://a/', false],
    ['ws://a/ a:1', true],
  ] as const) {
    const core = coreAt(address);
    assert.equal(core.self.bilingual, speaks, address);
    assert.equal(core.goRules !== undefined, speaks, address);
  }
});
