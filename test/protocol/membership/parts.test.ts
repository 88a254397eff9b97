/** Unit tests of the membership components, each with a fake context and no cluster. */
import { describe, expect, test, vi } from 'vitest';
import { type GossipError, joinFailure } from '../../../src/base/errors.js';
import { Contacts, type Done } from '../../../src/protocol/membership/contacts.js';
import { IdConflicts } from '../../../src/protocol/membership/id-conflicts.js';
import { Members } from '../../../src/protocol/membership/members.js';
import type { MemberRow } from '../../../src/protocol/membership/row.js';
import { Seeds } from '../../../src/protocol/membership/seeds.js';
import { Sync } from '../../../src/protocol/membership/sync.js';
import { UpdateQueue } from '../../../src/protocol/membership/updates.js';
import type { MemberState, NativePacket } from '../../../src/wire/packet.js';
import { fakeContext, recordOf, type Sent } from '../../support/fake-context.js';
import { hlcAt, idOf } from '../../support/one-core.js';

const brief = (sent: readonly Sent[]) => sent.map(({ to, packet }) => `${packet.type} ${to}`);

/** A context for member `self`, with a real table that contains `known`. Its other components are stubs. */
function withTable(self: number, known: readonly number[], limits: { membersMax?: number } = {}) {
  const silent = {
    hlc: { observe() {} },
    mint: () => hlcAt(1),
    learn() {},
    tooFarAhead: () => false,
    arrivals: { hide() {}, show() {}, afterAll: (run: () => void) => run(), onContact: undefined },
    conflicts: { isAt() {}, moved() {} },
    updates: { size: 0, addRecord() {}, addChange() {}, addState() {}, clear() {} },
    suspicion: { confirm() {}, stateChanged() {} },
    refutation: { onOpinion() {} },
    contacts: { viewArrived: () => false },
    leaves: { changed() {}, host: undefined },
    unknownSenders: { hasReceived: () => false, take: () => [] },
    onOpinionOfSelf() {},
    rowChanged() {},
    rowRemoved() {},
    emitState() {},
  };
  const context = fakeContext([self], silent);
  Object.assign(context, { self: context.row(self), limits: { ...context.limits, ...limits } });
  const members = new Members(context, context.self);
  for (const n of known) members.merge(recordOf(n), idOf(n));
  return Object.assign(context, { members });
}

describe('table', () => {
  test('merges by incarnation, then state, in any order', () => {
    const states: MemberState[] = ['alive', 'suspect', 'leaving', 'dead'];
    const opinions = [0, 1].flatMap((ms) => states.map((state) => ({ incarnation: hlcAt(ms), state })));
    for (const [i, first] of opinions.entries()) {
      for (const [j, second] of opinions.entries()) {
        const { members } = withTable(0, [1]);
        const row = members.get(idOf(1)) as MemberRow;
        for (const { incarnation, state } of [first, second]) members.mergeState(row, incarnation, state, idOf(2));
        expect({ incarnation: row.incarnation, state: row.state }).toEqual(opinions[Math.max(i, j)]);
      }
    }
  });

  test('replaces a description whole, once its metadata arrives', () => {
    const { members } = withTable(0, [1]);
    const moved = recordOf(1, { version: hlcAt(5), address: 'new', tags: ['a'], metadata: { b: 1 }, metadataBytes: 4 });
    members.merge({ ...moved, metadata: undefined }, idOf(2));
    expect(members.get(idOf(1))).toMatchObject({ address: 'm1', tags: [] });
    members.merge(moved, idOf(2));
    members.merge(recordOf(1, { version: hlcAt(4), address: 'old' }), idOf(2));
    expect(members.get(idOf(1))).toMatchObject({ address: 'new', tags: ['a'], metadata: { b: 1 } });
  });

  test('evicts departed, then dead, but never live members', () => {
    const { members, counted } = withTable(0, [1, 2, 3], { membersMax: 4 });
    members.mergeState(members.get(idOf(1)) as MemberRow, hlcAt(0), 'dead', idOf(3));
    members.mergeState(members.get(idOf(2)) as MemberRow, hlcAt(0), 'leaving', idOf(2));
    const held = [4, 5, 6].map((n) => {
      members.merge(recordOf(n), idOf(n));
      return [...members.all()].map(({ address }) => address).join(' ');
    });
    expect(held).toEqual(['m0 m1 m3 m4', 'm0 m3 m4 m5', 'm0 m3 m4 m5']);
    expect(counted).toEqual(['membersOverLimit']);
  });

  test('evicts only a member of the same kind', () => {
    const { members, counted } = withTable(0, [1], { membersMax: 2 });
    const add = (n: number, isLeaf: boolean) => members.merge(recordOf(n, isLeaf ? { via: idOf(0) } : {}), idOf(0));
    const kill = (n: number) => members.mergeState(members.get(idOf(n)) as MemberRow, hlcAt(0), 'dead', idOf(0));
    const room = () => [members.hasRoom('server'), members.hasRoom('leaf')];
    for (const n of [2, 3]) add(n, true);
    kill(1);
    expect([room(), add(4, true)]).toEqual([[true, false], undefined]);
    kill(2);
    add(5, false);
    expect([room(), add(6, false)]).toEqual([[false, true], undefined]);
    add(7, true);
    expect([...members.all()].map(({ address }) => address)).toEqual(['m0', 'm3', 'm5', 'm7']);
    expect(counted).toEqual(['membersOverLimit', 'membersOverLimit']);
  });

  test('a member that changes its kind needs a place', () => {
    const { members } = withTable(0, [1, 2], { membersMax: 3 });
    const asLeaf = (n: number) => members.merge(recordOf(n, { via: idOf(0), version: hlcAt(5) }), idOf(n));
    for (const n of [3, 4, 1, 2]) asLeaf(n);
    expect([1, 2].map((n) => members.get(idOf(n))?.via)).toEqual([idOf(0), undefined]);
    expect([members.hasRoom('server'), members.hasRoom('leaf')]).toEqual([true, false]);
  });

  test('indexes departed and dead members until they return', () => {
    const { members } = withTable(0, [1, 2, 3, 4]);
    const say = (n: number, state: MemberState, ms = 0) =>
      members.mergeState(members.get(idOf(n)) as MemberRow, hlcAt(ms), state, idOf(n));
    for (const [n, state] of [
      [1, 'dead'],
      [2, 'leaving'],
      [3, 'dead'],
      [4, 'suspect'],
    ] as const)
      say(n, state);
    say(3, 'alive', 1);
    const look = vi.spyOn(members, 'all');
    expect(members.gone().map(({ address }) => address)).toEqual(['m2', 'm1']);
    expect(look).not.toHaveBeenCalled();
  });
});

describe('membership updates', () => {
  function queue(...others: number[]) {
    const context = fakeContext(others, { neighbours: { all: () => [] }, sync: { afterUpdates() {} } });
    const updates = new UpdateQueue(context);
    const told = (receiver?: number) =>
      updates
        .take(receiver === undefined ? undefined : context.row(receiver))
        .map((one) => ('id' in one ? one.id : ''));
    return { context, updates, told };
  }

  test('sends newest updates first, up to the transmit limit', () => {
    const { context, updates, told } = queue(1, 2, 3, 4, 5, 6, 7, 8, 9);
    for (const n of [1, 2]) updates.addState(context.row(n), idOf(0));
    expect(told()).toEqual([idOf(2), idOf(1)]);
    updates.addState(context.row(3), idOf(0));
    expect(told()[0]).toBe(idOf(3));
    let packets = 2;
    while (told().length > 0) packets++;
    // retransmitMult × ⌈log10 11⌉, and one more for the update that came later.
    expect(packets).toBe(context.timing.retransmitMult * 2 + 1);
    expect(updates.size).toBe(0);
  });

  test('a suspect receives its suspicion before other updates', () => {
    const { context, updates, told } = queue(1, 2, 3);
    context.row(1).state = 'suspect';
    updates.addState(context.row(2), idOf(0));
    expect(told(1)).toEqual([idOf(1), idOf(2)]);
  });
});

describe('id conflicts', () => {
  function conflicts() {
    const contacted: string[] = [];
    const effects: string[] = [];
    const context = fakeContext([1, 2], { contacts: { contact: (address: string) => void contacted.push(address) } });
    const members = Object.assign(context.members, { activeCount: 3 });
    const emit = ({ type }: { type: string }) => void effects.push(type);
    return { context, contacted, effects, conflicts: new IdConflicts(Object.assign(context, { members, emit })) };
  }

  test("holds a join while checking the id's old address", () => {
    const answers = [
      ['m1', (one: IdConflicts) => one.isAt(recordOf(1))],
      [undefined, (one: IdConflicts) => one.unreachable('m1')],
      [undefined, () => {}],
    ] as const;
    for (const [expected, answer] of answers) {
      const { context, conflicts: one } = conflicts();
      const found: unknown[] = [];
      one.look(context.row(1), 'joiner', (other) => found.push(other));
      expect(brief(context.pass(0))).toEqual(['pull m1']);
      expect(found).toEqual([]);
      answer(one);
      context.pass(context.timing.probeTimeoutMs);
      expect(found).toEqual([expected]);
    }
  });

  test("contacts our id's other address, reporting once a minute", () => {
    const { context, contacted, effects, conflicts: one } = conflicts();
    const twin = recordOf(0, { address: 'twin' });
    expect(one.onRecord(twin)).toBe(false);
    expect(contacted).toEqual(['twin']);
    one.found('twin');
    one.found('twin');
    expect(one.onRecord(twin)).toBe(true);
    expect(effects).toEqual(['log', 'conflict']);
    context.pass(60_000);
    one.found('twin');
    expect(effects).toHaveLength(4);
  });
});

describe('contacts', () => {
  /** `verified`: calls that end the wait for a joiner's ack. */
  function contacts(known: readonly number[] = []) {
    const table = withTable(0, known);
    const verified: ((alive: boolean) => void)[] = [];
    const context = Object.assign(table, {
      config: { refuseVersion: (version: string) => (version === 'old' ? 'too old' : undefined) },
      hlc: { observe() {}, physical: () => hlcAt(0), followed: () => 0n },
      aheadMs: () => 0,
      apartMaxMs: 0,
      conflicts: {
        ...table.conflicts,
        found() {},
        look: (_row: MemberRow, _joiner: string, then: () => void) => then(),
        unreachable() {},
      },
      pings: {
        expectAck: (_from: string, _ms: number, done: (alive: boolean) => void) => verified.push(done),
        verify() {},
      },
      sync: { sendAll: (row: MemberRow) => table.send(row, { type: 'state' } as NativePacket, true) },
      goRules: undefined,
      seeds: { isStarting: false },
    });
    return { context, verified, contacts: new Contacts(context) };
  }
  const joinOf = (record = recordOf(1)) => ({ type: 'join', seq: 7, from: idOf(1), record }) as const;

  test('admits a verified joiner and sends the whole table', () => {
    const { context, verified, contacts: one } = contacts();
    one.onJoin(joinOf());
    expect(context.pass(0)).toMatchObject([{ to: ['m1'], packet: { type: 'join-reply', accepted: true } }]);
    verified[0]?.(false);
    expect(context.members.get(idOf(1))).toBeUndefined();
    one.onJoin(joinOf());
    expect(brief(context.pass(0))).toEqual(['join-reply m1']);
    verified[1]?.(true);
    expect(context.members.get(idOf(1))?.address).toBe('m1');
    expect(brief(context.pass(0))).toEqual(['state m1']);
  });

  test('rate-limits repeated joins and verifies each address', () => {
    const { context, verified, contacts: one } = contacts();
    const replies = (afterMs: number, address = 'm1') => {
      context.pass(afterMs);
      one.onJoin(joinOf(recordOf(1, { address })));
      return brief(context.pass(0));
    };
    const answers = [replies(0), replies(400), replies(200), replies(100), replies(0, 'elsewhere')];
    expect(answers).toEqual([['join-reply m1'], [], ['join-reply m1'], [], ['join-reply elsewhere']]);
    verified[0]?.(true);
    expect(context.members.get(idOf(1))?.address).toBe('m1');
  });

  test('a rejected joiner receives the reason', () => {
    const { context, contacts: one } = contacts();
    for (const [change, reason] of [
      [{ applicationVersion: 'old' }, 'too old'],
      [{ revision: 6 }, 'the joining member runs isogossip before 0.10.0; upgrade it'],
      [{ protocolVersion: 2 }, 'incompatible protocol version: 2 != 1'],
      [{ cluster: { name: 'b', acceptUnnamed: false } }, 'cluster "b" does not accept members without a clusterName'],
      [{ metadata: undefined, metadataBytes: 5 }, expect.stringContaining('codec')],
    ] as const) {
      one.onJoin(joinOf(recordOf(1, change)));
      expect(context.pass(0)).toMatchObject([{ packet: { type: 'join-reply', accepted: false, reason, verify: 0 } }]);
    }
  });

  test('a join ends with the table, rejection or timeout', () => {
    const outcome = (answer: (one: Contacts, seq: number) => void) => {
      const { context, contacts: one } = contacts();
      const ended: (string | undefined)[] = [];
      one.contact('m1', (error?: GossipError, who?: string) => ended.push(error?.message ?? who));
      const [sent] = context.pass(0) as [Sent];
      answer(one, (sent.packet as ReturnType<typeof joinOf>).seq);
      context.pass(context.timing.joinTimeoutMs);
      return ended;
    };
    const reply = (seq: number, accepted: boolean) =>
      ({ ...joinOf(), type: 'join-reply', seq, accepted, reason: accepted ? '' : 'no', verify: 1 }) as const;
    const accept = (one: Contacts, seq: number) => {
      one.onJoinReply(reply(seq, true));
      one.viewArrived(idOf(1));
    };
    expect(outcome(accept)).toEqual([idOf(1)]);
    expect(outcome((one, seq) => one.onJoinReply(reply(seq, false)))).toEqual(['no']);
    // The join comes back: the address is one of our own.
    expect(outcome((one, seq) => one.cameBack({ ...joinOf(recordOf(0)), from: idOf(0), seq }))).toEqual([idOf(0)]);
    expect(outcome(() => {})).toEqual([expect.stringContaining('m1 did not respond')]);
  });
});

describe('seeds', () => {
  /** `answer` returns the member that responds at an address, or why none does. */
  function seeds(known: readonly number[], answer: (address: string) => string | GossipError) {
    const asked: string[] = [];
    const effects: { type: string; address?: string }[] = [];
    const contact = (address: string, done: Done) => {
      asked.push(address);
      const who = answer(address);
      if (typeof who === 'string') done(undefined, who);
      else done(who);
    };
    const contacts = { alone: known.length === 0, refusers: new Set<string>(), contact, isJoining: () => false };
    const context = fakeContext(known, { contacts });
    const members = Object.assign(context.members, { epoch: 0, atAddress: () => [], hasLeft: () => false });
    const emit = (effect: { type: string }) => void effects.push(effect);
    return { context, asked, effects, contacts, seeds: new Seeds(Object.assign(context, { members, emit })) };
  }
  const nobody = joinFailure('nobody');

  test('joins all resolved addresses, falling back to the URL', () => {
    for (const there of ['b', 'url', 'none']) {
      const { asked, effects, seeds: one } = seeds([], (address) => (address === there ? idOf(1) : nobody));
      one.join(['url'], 5);
      one.found('url', ['url', 'a', 'b']);
      expect(asked.slice(0, 2).sort()).toEqual(['a', 'b']);
      expect(asked.slice(2)).toEqual(there === 'b' ? [] : ['url']);
      expect(effects.filter(({ type }) => type !== 'renew').at(-1)).toMatchObject(
        there === 'none' ? { ref: 5, error: { message: 'nobody' } } : { ref: 5, joined: 1 },
      );
    }
  });

  test('redials a possible load balancer on a new connection', () => {
    const { context, asked, contacts, effects, seeds: one } = seeds([1], () => idOf(1));
    const renewed: string[] = [];
    const pass = (ms: number) => {
      context.pass(ms);
      for (const { type, address = '' } of effects.splice(0)) {
        if (type === 'lookup') one.found(address, [address]);
        else if (type === 'renew') renewed.push(address);
      }
    };
    one.join(['balancer', 'refuser'], 1);
    pass(0);
    contacts.refusers.add('refuser');
    asked.length = 0;
    for (let i = 0; i < 300; i++) pass(1000);
    expect(new Set(asked)).toEqual(new Set(['balancer']));
    expect(renewed).toEqual(asked);
    // But not while a join uses the connection.
    contacts.isJoining = () => true;
    renewed.length = asked.length = 0;
    for (let i = 0; i < 300; i++) pass(1000);
    expect([asked.length > 0, renewed]).toEqual([true, []]);
  });

  test('a seed that leads back is redialled quickly, then rarely', () => {
    const { context, asked, effects, seeds: one } = seeds([], () => idOf(0));
    const seen: string[] = [];
    const pass = (ms: number) => {
      context.pass(ms);
      for (const { type, address = '' } of effects.splice(0)) {
        if (type === 'lookup') one.found(address, [address]);
        seen.push(type);
      }
    };
    const dials = () => seen.filter((type) => type === 'renew').length;
    one.join(['balancer'], 1);
    for (let i = 0; i < 30; i++) pass(10);
    expect([asked.length, dials()]).toEqual([5, 5]);
    expect(seen).toContain('settled');
    for (let i = 0; i < 60; i++) pass(1000);
    seen.length = asked.length = 0;
    for (let i = 0; i < 600; i++) pass(1000);
    expect(dials()).toBeGreaterThan(0);
    expect(dials()).toBeLessThanOrEqual(asked.length / 10 + 1);
    expect(seen).not.toContain('log');
  });
});

describe('sync', () => {
  /** Lets two members compare tables until neither sends any more. @returns the packets. */
  function compare(a: ReturnType<typeof withTable>, b: ReturnType<typeof withTable>) {
    const sides = [a, b].map((context) => ({ context, sync: new Sync(context) }));
    const packets: string[] = [];
    const take = ({ context, sync }: (typeof sides)[number], packet: NativePacket) => {
      packets.push(packet.type);
      const sender = context.members.get(packet.from) as MemberRow;
      if (packet.type === 'digest') sync.onDigest(packet, sender);
      else if (packet.type === 'summary') sync.onSummary(packet, sender);
      else if (packet.type === 'state') sync.onState(packet, sender);
      else if (packet.type === 'pull') sync.onPull(packet, sender);
      else if (packet.type === 'news') {
        for (const one of packet.news) if (one.kind === 'record') context.members.merge(one.record, packet.from);
      }
    };
    sides[0]?.sync.compare(b.self);
    for (let ms = 0; ms < 1000; ms += 10) {
      for (const [i, side] of sides.entries()) {
        for (const { packet } of side.context.pass(10)) take(sides[1 - i] as (typeof sides)[number], packet);
      }
    }
    return packets;
  }

  test('tables converge by sending only the missing records', () => {
    const shared = Array.from({ length: 40 }, (_, i) => i + 2);
    const [a, b] = [withTable(0, [1, ...shared, 50]), withTable(1, [0, ...shared, 60, 61])];
    expect(compare(a, b).sort()).toEqual(['digest', 'digest', 'pull', 'state', 'state', 'summary']);
    expect(a.members.fingerprint).toBe(b.members.fingerprint);
    expect([a.members.size, b.members.size]).toEqual([45, 45]);
    expect(compare(a, b)).toEqual(['digest']);
  });

  test('compares tables every interval, even without updates', () => {
    const context = withTable(0, [1, 2]);
    new Sync(context).start();
    const { syncIntervalMs } = context.timing;
    const sent = context.pass(syncIntervalMs * 20);
    expect(new Set(sent.map(({ packet }) => packet.type))).toEqual(new Set(['digest']));
    expect(new Set(sent.flatMap(({ to }) => to))).toEqual(new Set(['m1', 'm2']));
    expect(sent.length).toBeGreaterThan(10);
  });
});
