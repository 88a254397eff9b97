/** The merge laws: members end with the same table, regardless of the order, duplication and grouping of updates. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import type { Core } from '../../../src/protocol/member.js';
import { outranks, toRecord } from '../../../src/protocol/membership/row.js';
import { MEMBER_PACKETS } from '../../../src/wire/native/member-packets.js';
import type { MemberRecord, MemberState, MemberUpdate, NativePacket } from '../../../src/wire/packet.js';
import { Wire } from '../../../src/wire/wire.js';
import { tries } from '../../support/effort.js';
import { recordOf } from '../../support/fake-context.js';
import { hlcAt, idOf, oneCore } from '../../support/one-core.js';

const STATES: readonly MemberState[] = ['alive', 'suspect', 'leaving', 'dead'];
const wire = new Wire(
  { codec: msgpack(), compressBytesMin: 256, limits: DEFAULT_LIMITS, packets: MEMBER_PACKETS },
  undefined,
);

const opinion = fc.record({ incarnation: fc.bigInt({ min: 0n, max: 5n }), state: fc.constantFrom(...STATES) });
type Opinion = { incarnation: bigint; state: MemberState };
const merge = (a: Opinion, b: Opinion) => (outranks(b.incarnation, b.state, a.incarnation, a.state) ? b : a);

test('(incarnation, state) merges commutatively, associatively and idempotently', async () => {
  await fc.assert(
    fc.property(opinion, opinion, opinion, (a, b, c) => {
      expect(merge(a, b)).toEqual(merge(b, a));
      expect(merge(merge(a, b), c)).toEqual(merge(a, merge(b, c)));
      expect(merge(a, a)).toEqual(a);
      // The order is total and antisymmetric.
      const equal = a.incarnation === b.incarnation && a.state === b.state;
      const [over, under] = [merge(a, b) === a && !equal, merge(b, a) === b && !equal];
      expect([over, under].filter(Boolean).length).toBe(equal ? 0 : 1);
    }),
    { numRuns: tries(2000) },
  );
});

/** The version determines a member's description: two records of one version are equal. */
function record(
  member: number,
  version: number,
  incarnation: number,
  state: MemberState,
  whole: boolean,
): MemberRecord {
  const metadata = { version };
  return recordOf(member, {
    incarnation: hlcAt(incarnation),
    state,
    bilingual: version % 2 === 0,
    version: hlcAt(version),
    address: `m${member}.${version}`,
    tags: [`v${version}`],
    applicationVersion: String(version),
    metadata: whole ? metadata : undefined,
    metadataBytes: msgpack().encode(metadata).length,
  });
}

const MEMBERS = [2, 3, 4];
/** There is only one accuser, and no update is about it, because accusations by a member that is not alive are ignored. */
const ACCUSER = 1;
const news: fc.Arbitrary<Exclude<MemberUpdate, { kind: 'change' }>> = fc
  .record({
    kind: fc.constantFrom('record' as const, 'state' as const),
    member: fc.constantFrom(...MEMBERS),
    version: fc.nat(4),
    incarnation: fc.nat(4),
    state: fc.constantFrom(...STATES),
    whole: fc.boolean(),
    own: fc.boolean(),
  })
  .map(({ kind, member, version, incarnation, state, whole, own }) =>
    kind === 'record'
      ? { kind, record: record(member, version, incarnation, state, whole) }
      : { kind, id: idOf(member), incarnation: hlcAt(incarnation), state, by: idOf(own ? member : ACCUSER) },
  );

/** Encodes and decodes a packet, then gives it to a core. */
function give(core: Core, packet: NativePacket): void {
  const decoded = wire.decode(wire.encode(packet, false) as Uint8Array, false) as NativePacket;
  core.handle({ type: 'packet', packet: decoded, source: { reliable: false } }, 10);
}

/** A core that knows everyone's first version, and then receives these updates in order. */
function hear(pieces: readonly MemberUpdate[]): Core {
  const core = oneCore();
  const first = [1, ...MEMBERS].map((member) => record(member, 0, 0, 'alive', true));
  for (const one of first) core.members.merge(one, one.id);
  for (const piece of pieces) give(core, { type: 'news', from: idOf(ACCUSER), news: [piece] });
  return core;
}

function table(core: Core): unknown {
  return MEMBERS.map((member) => {
    const { incarnation, state, version, address, tags, applicationVersion, bilingual, metadata } =
      core.members.get(idOf(member)) ?? {};
    return { member, incarnation, state, version, address, tags, applicationVersion, bilingual, metadata };
  });
}

test('reordered, repeated and split packets give the same table', async () => {
  await fc.assert(
    fc.property(fc.array(news, { maxLength: 20, size: 'max' }), fc.iterator(fc.nat()), (pieces, order) => {
      const core = hear(pieces);
      const shuffled = [...pieces, ...pieces.slice(0, 5)]
        .map((piece) => ({ piece, at: order.next().value as number }))
        .sort((a, b) => a.at - b.at)
        .map(({ piece }) => piece);
      const other = hear(shuffled);
      expect(table(other)).toEqual(table(core));
      // Fingerprints must match exactly when the tables do, or sync would miss differences or do needless work.
      expect(other.members.fingerprint).toBe(core.members.fingerprint);
      const all = hear([]);
      give(all, { type: 'news', from: idOf(1), news: pieces });
      expect(table(all)).toEqual(table(core));
    }),
    { numRuns: tries(300, 100) },
  );
});

test('the table is the maximum of all updates', async () => {
  await fc.assert(
    fc.property(fc.array(news, { maxLength: 20, size: 'max' }), (pieces) => {
      const core = hear(pieces);
      for (const member of MEMBERS) {
        const about = pieces.filter((piece) => (piece.kind === 'record' ? piece.record.id : piece.id) === idOf(member));
        const opinions = about.map((piece) => (piece.kind === 'record' ? piece.record : piece));
        const best = opinions.reduce(merge, { incarnation: hlcAt(0), state: 'alive' });
        const whole = about.flatMap((piece) =>
          piece.kind === 'record' && piece.record.metadata ? [piece.record] : [],
        );
        const newest = whole.reduce((a, b) => (b.version > a.version ? b : a), record(member, 0, 0, 'alive', true));
        expect(core.members.get(idOf(member))).toMatchObject({
          incarnation: best.incarnation,
          state: best.state,
          version: newest.version,
          address: newest.address,
          tags: newest.tags,
          metadata: newest.metadata,
        });
      }
      const counted = STATES.map((state) => core.members.count(state));
      const rows = [...core.members.all()];
      expect(counted).toEqual(STATES.map((state) => rows.filter((row) => row.state === state).length));
    }),
    { numRuns: tries(300, 100) },
  );
});

test('two cores converge after exchanging their tables', async () => {
  await fc.assert(
    fc.property(fc.array(news, { maxLength: 10 }), fc.array(news, { maxLength: 10 }), (ours, theirs) => {
      const [a, b] = [hear(ours), hear(theirs)];
      const tell = (from: Core, to: Core) => {
        const pieces = [...from.members.all()]
          .filter(({ id }) => MEMBERS.some((member) => idOf(member) === id))
          .map((row): MemberUpdate => ({ kind: 'record', record: toRecord(row, true) }));
        give(to, { type: 'news', from: idOf(1), news: pieces });
      };
      tell(a, b);
      tell(b, a);
      expect(table(a)).toEqual(table(b));
    }),
    { numRuns: 200 },
  );
});

test('a member outranks every claim about itself', async () => {
  await fc.assert(
    fc.property(fc.nat(1000), fc.constantFrom(...STATES), (incarnation, state) => {
      const core = oneCore();
      core.members.merge(record(1, 0, 0, 'alive', true), idOf(1));
      const said = hlcAt(incarnation);
      const accused = said > core.self.incarnation || (said === core.self.incarnation && state !== 'alive');
      give(core, {
        type: 'news',
        from: idOf(1),
        news: [{ kind: 'state', id: idOf(0), incarnation: said, state, by: idOf(1) }],
      });
      expect(core.self.state).toBe('alive');
      expect(outranks(said, state, core.self.incarnation, 'alive')).toBe(false);
      if (accused) expect(core.self.incarnation).toBeGreaterThan(said);
    }),
  );
});
