/** Whom a member asks next, and how long it waits, when a neighbor does not have a broadcast that it announced. */
import { expect, test } from 'vitest';
import { AGE_MS } from '../../../src/protocol/broadcast/message-cache.js';
import { Order } from '../../../src/protocol/broadcast/order.js';
import { Plumtree } from '../../../src/protocol/broadcast/plumtree.js';
import { MemberRow } from '../../../src/protocol/membership/row.js';
import type { MemberRecord } from '../../../src/wire/packet.js';
import { fakeContext, recordOf } from '../../support/fake-context.js';
import { hlcAt, idOf } from '../../support/one-core.js';

const [SELF, NEIGHBOR, SENDER, GATEWAY] = [0, 1, 2, 3];
const BEFORE = hlcAt(0);
const SENT = hlcAt(1000);
const AFTER = hlcAt(2000);

interface Case {
  neighbor?: Partial<MemberRecord>;
  sender?: Partial<MemberRecord>;
  ageMs?: number;
}

/**
 * The neighbor announces a message, and everybody who is asked refuses it. By default, the neighbor started after it.
 * @returns who was asked, in order, and the time from the last refusal until the message was given up.
 */
function refuse({ neighbor, sender, ageMs = 0 }: Case = {}) {
  let givenUpMs = Number.NaN;
  const broadcasts = {
    needs: () => Number.isNaN(givenUpMs),
    order: new Order(),
    next: () => undefined,
    giveUp() {
      givenUpMs = context.nowMs;
    },
    findOrigin() {},
    noteSkipped() {},
  };
  const context = fakeContext([NEIGHBOR, SENDER, GATEWAY], { aheadMs: () => -ageMs, broadcasts });
  Object.assign(context.row(NEIGHBOR), { incarnation: AFTER, version: AFTER }, neighbor);
  Object.assign(context.row(SENDER), new MemberRow(recordOf(SENDER, sender), 0));
  const tree = new Plumtree(context as unknown as ConstructorParameters<typeof Plumtree>[0]);
  const messages = [{ origin: idOf(SENDER), messageId: SENT, hops: 1 }];
  tree.onIHave({ type: 'ihave', from: idOf(NEIGHBOR), messages });

  const asked: number[] = [];
  let refusedMs = 0;
  while (broadcasts.needs() && context.nowMs < 2 * AGE_MS) {
    for (const { to } of context.pass(10).filter(({ packet }) => packet.type === 'graft')) {
      const peer = Number(to[0]?.slice(1));
      asked.push(peer);
      refusedMs = context.nowMs;
      tree.onGone({ type: 'gone', from: idOf(peer), messages });
    }
  }
  return { asked, waitedMs: givenUpMs - refusedMs };
}

test("a newer neighbor's refusal makes a member ask the sender", () => {
  expect(refuse().asked).toEqual([NEIGHBOR, SENDER]);
});

test('a neighbor with unknown metadata may be a newer one', () => {
  expect(refuse({ neighbor: { version: 0n } }).asked).toEqual([NEIGHBOR, SENDER]);
});

test("a leaf's broadcast is requested from the leaf's gateway", () => {
  expect(refuse({ sender: { via: idOf(GATEWAY) } }).asked).toEqual([NEIGHBOR, GATEWAY]);
});

test("the sender's own refusal ends the wait, even after its restart", () => {
  const { asked, waitedMs } = refuse({ sender: { incarnation: AFTER, version: AFTER } });
  expect(asked).toEqual([NEIGHBOR, SENDER]);
  expect(waitedMs).toBeLessThan(1000);
});

test.each<[string, Case]>([
  ['the neighbor is older and has refuted', { neighbor: { version: BEFORE } }],
  ['the neighbor is older with new metadata', { neighbor: { incarnation: BEFORE } }],
  ['no cache can have the message', { ageMs: AGE_MS }],
])('one refusal ends the wait if %s', (_name, given) => {
  const { asked, waitedMs } = refuse(given);
  expect(asked).toEqual([NEIGHBOR]);
  expect(waitedMs).toBeLessThan(1000);
});

test.each<[string, Partial<MemberRecord>]>([
  ['dead', { state: 'dead' }],
  ['a Go peer', { dialect: 'v1' }],
  ['its own leaf', { via: idOf(SELF) }],
])('a member only waits if the sender is %s', (_name, sender) => {
  const { asked, waitedMs } = refuse({ sender });
  expect(asked).toEqual([NEIGHBOR]);
  expect(waitedMs).toBeCloseTo(10_000, -3);
});
