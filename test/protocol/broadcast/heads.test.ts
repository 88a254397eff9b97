/** The limit of the heads that a member inherits. */
import { expect, test } from 'vitest';
import type { MemberId } from '../../../src/base/member-id.js';
import { Heads } from '../../../src/protocol/broadcast/heads.js';

const id = (n: number) => `member-${n}` as MemberId;

test('the oldest heads are dropped, except those of servers', () => {
  const members = { get: (one: MemberId) => (one === id(0) ? {} : undefined) };
  const heads = new Heads({ members } as unknown as ConstructorParameters<typeof Heads>[0]);
  for (let n = 0; n <= 1024; n++) heads.add({ origin: id(n), messageId: 1n });
  expect([0, 1, 2, 1024].map((n) => heads.of(id(n)))).toEqual([1n, 0n, 1n, 1n]);
});

test('the table counts as full from its 1,024th head on', () => {
  const heads = new Heads({ members: new Map() } as unknown as ConstructorParameters<typeof Heads>[0]);
  for (let n = 1; n < 1024; n++) heads.add({ origin: id(n), messageId: 1n });
  expect(heads.wasFull).toBe(false);
  heads.add({ origin: id(1024), messageId: 1n });
  heads.forget(id(1));
  expect(heads.wasFull).toBe(true);
});
