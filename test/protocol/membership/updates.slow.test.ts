/** The gossip queue groups updates by transmit count. It must pick the same ones as a full sort for each packet would. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Core } from '../../../src/protocol/member.js';
import type { MemberUpdate } from '../../../src/wire/packet.js';
import { tries } from '../../support/effort.js';
import { recordOf } from '../../support/fake-context.js';
import { hlcAt, idOf, oneCore } from '../../support/one-core.js';

const MEMBERS = 60;

function coreWith(members: number): Core {
  const core = oneCore();
  for (let n = 1; n <= members; n++) {
    // All addresses are of one length, and so are all records.
    core.members.merge(recordOf(n, { address: `m${n + 100}`, incarnation: hlcAt(-1), version: hlcAt(-1) }), idOf(n));
  }
  core.updates.clear();
  return core;
}

const key = (news: MemberUpdate) => (news.kind === 'record' ? `r${news.record.id}` : `s${news.id}`);

test('picks least sent, then newest, up to the limit', async () => {
  const step = fc.oneof(
    { weight: 3, arbitrary: fc.record({ add: fc.constantFrom('r', 's'), n: fc.integer({ min: 1, max: MEMBERS }) }) },
    { weight: 1, arbitrary: fc.constant('take' as const) },
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
      const core = coreWith(MEMBERS);
      // 4 × ⌈log10(62)⌉, as `docs/internals/protocol/membership.md` says.
      const times = 8;
      let waiting: { key: string; sent: number; age: number }[] = [];
      let age = 0;
      for (const one of [...steps, ...Array<'take'>(100).fill('take')]) {
        if (one === 'take') {
          const taken = core.updates.take().map(key);
          const inOrder = [...waiting].sort((a, b) => a.sent - b.sent || b.age - a.age).map((item) => item.key);
          // A large update may be skipped for smaller ones, but never for one of its own kind: those have the same size.
          for (const kind of ['r', 's']) {
            const ofKind = (keys: string[]) => keys.filter((name) => name[0] === kind);
            expect(ofKind(taken)).toEqual(ofKind(inOrder).slice(0, ofKind(taken).length));
          }
          expect(taken.length).toBeGreaterThanOrEqual(Math.min(5, waiting.length));
          for (const item of waiting) if (taken.includes(item.key)) item.sent++;
          waiting = waiting.filter((item) => item.sent < times);
        } else {
          const row = core.members.get(idOf(one.n)) as never;
          if (one.add === 'r') core.updates.addRecord(row);
          else core.updates.addState(row, idOf(1));
          const name = one.add + idOf(one.n);
          waiting = [...waiting.filter((item) => item.key !== name), { key: name, sent: 0, age: age++ }];
        }
        expect(core.updates.size).toBe(waiting.length);
      }
    }),
    { numRuns: tries(40, 10) },
  );
});

test('compares tables during a storm, otherwise after gossip drains', () => {
  /** The length of the gossip queue each time a digest was sent. */
  const waitingAtDigests = (pieces: number) => {
    const core = coreWith(pieces);
    for (const row of core.members.natives()) core.updates.addRecord(row);
    const sizes: number[] = [];
    for (let nowMs = 1; nowMs < 10_000; nowMs += 10) {
      for (const effect of [...core.handle({ type: 'tick' }, nowMs)]) {
        if (effect.type !== 'send') continue;
        if (effect.packet.type === 'digest') sizes.push(core.updates.size);
        if (effect.packet.type !== 'ping') continue;
        // A member that does not respond becomes a suspect, which is another update.
        const from = core.members.natives().find(({ address }) => address === effect.to[0])?.id as string;
        const packet = { type: 'ack', seq: effect.packet.seq, from, news: [] } as const;
        core.handle({ type: 'packet', packet, source: { reliable: false } }, nowMs);
      }
      if (core.updates.size === 0 && sizes.length > 0) break;
    }
    return sizes;
  };
  expect(new Set(waitingAtDigests(40))).toEqual(new Set([0]));
  expect(waitingAtDigests(300).some((size) => size > 64)).toBe(true);
});
