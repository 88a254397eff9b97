/** The diagnosis as a pure function: each fault, and the situations that only look like one. */
import { describe, expect, test } from 'vitest';
import type { HealthReason } from '../../../src/base/health-reason.js';
import type { JournalEntry } from '../../../src/cluster/journal.js';
import type { QuorumReport } from '../../../src/modules/admin/calls.js';
import { confirmed, diagnose, type Examination, type Path } from '../../../src/modules/admin/diagnose.js';
import { chooseTargets } from '../../../src/modules/admin/examine.js';
import { addReported, harmlessNotes } from '../../../src/modules/admin/reported.js';
import type { MemberInfo, Unanswered } from '../../../src/modules/admin/types.js';

type Report = Examination['reports'][number];

interface Faults {
  ids?: string[];
  reports?: Record<string, Partial<Report>>;
  away?: Record<string, Unanswered['reason']>;
  path?(from: string, to: string): Partial<Path> | false;
  views?: Examination['views'];
  journals?: Record<string, JournalEntry[]>;
}

/** The kind that a member gives to a warning with this text. */
function reasonOf(text: string): HealthReason {
  const counter = /^dropped: ([\w.]+)/.exec(text)?.[1];
  if (counter) return { kind: 'dropped', name: counter, text };
  if (/^(authorize|authorizeChannel|policy|schema of .*) failed/.test(text)) return { kind: 'callback', text };
  const name = /^\w+ "([^"]*)": /.exec(text)?.[1];
  if (name !== undefined) return { kind: 'module', name, text };
  if (/^the (seed|member at) .* another key/.test(text)) return { kind: 'key', text };
  const isOfSeed = /^(could not join through the seed|waiting for the other seeds) /.test(text);
  return { kind: isOfSeed ? 'seed' : 'problem', text };
}

/** A healthy cluster with some faults. */
function facts({
  ids = ['a', 'b', 'c'],
  reports = {},
  away = {},
  path,
  views,
  journals = {},
}: Faults = {}): Examination {
  const there = ids.filter((id) => !away[id]);
  const member = (id: string): MemberInfo => {
    const state = away[id] === 'dead' ? 'dead' : 'alive';
    return { id, address: `${id}:1`, state, version: '1', library: 'current', tags: [], metadata: {} };
  };
  const report = (id: string): Report => ({
    ...{ id, address: `${id}:1`, version: '1', nowMs: 0, aheadMs: 0, uncertaintyMs: 5, view: 'all', keys: ['k1'] },
    ...{ allowsChanges: true, gateway: null, quorums: [], stores: [], doubts: [], unreachableJoiners: [], heard: [] },
    health: { status: 'connected', ready: true, reasons: [] },
    counters: {} as Report['counters'],
    dead: 0,
    gauges: { overdueSchedules: 0, unsavedWrites: 0, stateFollowers: 0 },
    hasBackend: false,
    reasons: reports[id]?.health?.reasons.map(reasonOf) ?? [],
    ...reports[id],
  });
  const targets = ids.filter((id) => !away[id] || away[id] === 'no-response');
  return {
    startedMs: -5000,
    members: ids.map(member),
    reports: there.map(report),
    unanswered: Object.entries(away).map(([id, reason]) => ({ id, address: `${id}:1`, reason, message: reason })),
    views: { all: ids, ...views },
    paths: there.flatMap((from) =>
      targets.map(
        (to): Path => ({ from, to, tcp: 'ok', udp: 'ok', largeTcp: 'ok', largeUdp: 'ok', ...path?.(from, to) }),
      ),
    ),
    journals: there.map((id) => ({
      member: member(id),
      sentMs: 0,
      receivedMs: 0,
      result: { nowMs: 0, entries: journals[id] ?? [] },
    })),
  };
}

const found = (faults: Faults) =>
  diagnose(facts(faults)).map(({ code, from, members }) => `${code} ${from ? `${from} > ` : ''}${members}`);
const CUT = { tcp: 'failed', udp: 'failed' } as const;
const LOST = { largeTcp: 'failed' } as const;
const election = (own: Partial<QuorumReport> = {}): Partial<Report> => {
  const common = { kind: 'election', name: 'jobs', automatic: true, voters: ['a', 'b', 'c'], problems: [] } as const;
  return { quorums: [{ ...common, leader: null, token: null, leads: false, held: null, heldCount: 0, ...own }] };
};

describe('reports nothing for', () => {
  test.each<[string, Faults]>([
    ['a healthy cluster', {}],
    ['a Go peer', { away: { c: 'go' } }],
    ['a member without an application version', { reports: { c: { version: '' } } }],
    ['a slow response that looks like skew', { reports: { c: { aheadMs: 4000, uncertaintyMs: 3000 } } }],
    [
      "a wrong clock at the operator's host",
      { reports: { a: { aheadMs: 9e4 }, b: { aheadMs: 9e4 }, c: { aheadMs: 9e4 } } },
    ],
    ['members that cannot reach their own public address', { path: (from, to) => from === to && CUT }],
    ['a dead member whose address was taken over', { away: { c: 'dead' }, reports: { b: { address: 'c:1' } } }],
    ['an election with a leader', { reports: { a: election({ leads: true }), b: election({ leader: 'a' }) } }],
  ])('%s', (_, faults) => expect(found(faults)).toEqual([]));
});

describe('names', () => {
  test.each<[string, Faults, string[]]>([
    ['one direction of UDP', { path: (from, to) => from + to === 'ab' && { udp: 'failed' } }, ['udp-blocked a > b']],
    ['a sender without outgoing TCP', { path: (from) => from === 'c' && { tcp: 'failed' } }, ['tcp-blocked c > a,b']],
    ['a network without UDP once', { path: () => ({ udp: 'failed' }) }, ['udp-blocked a,b,c > b,c,a']],
    [
      'a live member that accepts no connections',
      { away: { c: 'no-response' }, path: (_, to) => to === 'c' && { tcp: 'failed', udp: 'untested' } },
      ['tcp-blocked a,b > c'],
    ],
    [
      'one direction of large datagrams',
      { path: (from, to) => from + to === 'ab' && { largeUdp: 'failed' } },
      ['large-packets-lost a > b'],
    ],
    [
      'a member behind a wrong MTU once',
      { path: (from, to) => from !== to && (from + to).includes('c') && LOST },
      ['large-packets-lost a,b,c > c'],
    ],
    [
      'a member that cannot send large packets',
      { path: (from, to) => from === 'c' && to !== 'c' && LOST },
      ['large-packets-lost c > c'],
    ],
    ['a wrong MTU everywhere once', { path: () => LOST }, ['large-packets-lost a,b,c > a,b,c']],
    [
      'the smaller site behind a tunnel once',
      { ids: [...'abcde'], path: (from, to) => from < 'd' !== to < 'd' && LOST },
      ['large-packets-lost a,b,c,d,e > d,e'],
    ],
    [
      'only the MTU if reports do not arrive',
      { away: { c: 'no-response' }, path: (_, to) => to === 'c' && LOST },
      ['large-packets-lost a,b > c'],
    ],
    ['an address that nobody reaches', { path: (_, to) => to === 'b' && CUT }, ['address-unreachable b']],
    [
      'a joiner with a wrong address',
      { reports: { a: { unreachableJoiners: [{ id: 'd', address: 'd:1' }] } } },
      ['address-unreachable d'],
    ],
    ['a clock that is behind', { reports: { a: { aheadMs: -5000 } } }, ['clock-skew a']],
    ['the wrong one of two clocks', { ids: ['a', 'b'], reports: { a: { aheadMs: -5000 } } }, ['clock-skew a']],
    [
      'the smaller side of a split',
      { reports: { a: { view: 'a' }, b: { view: 'bc' }, c: { view: 'bc' } }, views: { a: ['a'], bc: ['b', 'c'] } },
      ['views-differ a'],
    ],
    [
      'a member that the others consider dead',
      { reports: { b: { view: 'bc' }, c: { view: 'bc' } }, views: { bc: ['b', 'c'] } },
      ['views-differ a'],
    ],
    ['an unfinished key rotation', { reports: { b: { keys: ['k1', 'k2'] } } }, ['keys-differ b']],
    ['a member with another key', { away: { b: 'wrong-key' } }, ['keys-differ b']],
    ['another application version', { reports: { a: { version: '2' } } }, ['versions-differ a']],
    [
      'the missing voters of a quorum',
      { away: { b: 'dead', c: 'dead' }, reports: { a: election({ leader: 'b' }) } },
      ['quorum-lost b,c', 'member-dead b', 'member-dead c'],
    ],
    ['a majority that elects no leader', { reports: { a: election(), b: election() } }, ['quorum-problem a,b']],
    [
      'a gateway without expose',
      { reports: { b: { gateway: { connections: 0, leaves: 0, clients: 0, exposeSet: false } } } },
      ['gateway-open b'],
    ],
  ])('%s', (_, faults, expected) => expect(found(faults)).toEqual(expected));
});

test('advises more members for a quorum that is not founded', () => {
  const waiting = election({ kind: 'locks', voters: [], problems: ['no quorum has been founded yet'] });
  expect(diagnose(facts({ reports: { a: waiting } }))).toMatchObject([
    { message: expect.stringMatching(/^the set of locks "jobs" reports/), fix: expect.stringMatching(/voters.expect/) },
  ]);
});

test('drops findings that the earlier diagnosis did not have', () => {
  const skew = { a: { aheadMs: 9000 } };
  const later = diagnose(facts({ reports: skew, path: (from, to) => from + to === 'ab' && { udp: 'failed' } }));
  expect(confirmed(diagnose(facts({ reports: skew })), later).map(({ code }) => code)).toEqual(['clock-skew']);
});

test('reports a member that dies between the two diagnoses', () => {
  expect(confirmed([], diagnose(facts({ away: { c: 'dead' } })))).toMatchObject([{ code: 'member-dead' }]);
});

test('tests few paths among 1,000 members, and all doubted ones', () => {
  const reports = Array.from({ length: 1000 }, (_, n) => ({ id: `m${n}`, doubts: n === 3 ? ['m700'] : [] }));
  const targets = chooseTargets(reports, []);
  expect(Math.max(...Array.from(targets.values(), ({ length }) => length))).toBe(10);
  expect(targets.get('m3')).toContain('m700');
  expect(targets.get('m700')).toContain('m3');
  expect(targets.get('m0')).toContain('m999');
});

describe("a member's name and tags", () => {
  const stalls = { c: [{ type: 'stalled', atMs: -1000, ms: 2000 }] } satisfies Faults['journals'];
  const deaths = {
    a: [{ type: 'dead', id: 'c', address: 'c:1', atMs: -9000, incarnation: '1' }],
  } as Faults['journals'];
  const health = (status: string, ...reasons: string[]) => ({ c: { health: { status, ready: true, reasons } } });
  function doctor(faults: Faults, own: Partial<MemberInfo> = { tags: ['worker'], metadata: { name: 'Cleo' } }) {
    const plain = facts(faults);
    const named = { ...plain, members: plain.members.map((one) => (one.id === 'c' ? { ...one, ...own } : one)) };
    return addReported(diagnose(named), [named], 0);
  }

  test.each<[string, Faults]>([
    ['udp-blocked', { path: (_, to) => to === 'c' && { udp: 'failed' } }],
    ['tcp-blocked', { path: (from, to) => from === 'a' && to === 'c' && { tcp: 'failed' } }],
    ['large-packets-lost', { path: (_, to) => to === 'c' && LOST }],
    ['address-unreachable', { path: (_, to) => to === 'c' && CUT }],
    ['address-unreachable', { reports: { b: { address: 'c:1' } } }],
    ['clock-skew', { reports: { c: { aheadMs: 9000 } } }],
    ['views-differ', { reports: { c: { view: 'own' } }, views: { own: ['c'] } }],
    ['keys-differ', { away: { c: 'wrong-key' } }],
    ['versions-differ', { reports: { c: { version: '2' } } }],
    ['quorum-lost', { away: { b: 'dead', c: 'dead' }, reports: { a: election({ voters: ['a:1', 'b:1', 'c:1'] }) } }],
    ['gateway-open', { reports: { c: { gateway: { connections: 0, leaves: 0, clients: 0, exposeSet: false } } } }],
    ['not-joined', { reports: health('connecting', 'no seed') }],
    ['no-response', { away: { c: 'no-response' } }],
    ['member-dead', { away: { c: 'dead' } }],
    ['event-loop-stalled', { journals: stalls }],
    ['member-flapping', { journals: deaths }],
    ['health-warning', { reports: health('connected', 'the moon is full') }],
  ])('are in the message of %s, and nowhere else', (code, faults) => {
    const [named, plain] = [doctor(faults), doctor(faults, {})];
    const messages = named.filter((one) => one.code === code).map(({ message }) => message);
    expect(messages.join()).toMatch(/"Cleo" \(c(:1)?, tag "worker"\)/);
    expect(named).toEqual(plain.map((one) => ({ ...one, message: expect.any(String) })));
  });

  test.each<[Partial<MemberInfo>, string]>([
    [{ metadata: { name: 'Cleo' }, tags: ['isogossip.server'] }, '"Cleo" (c:1)'],
    [{ metadata: { name: 7 }, tags: ['a', 'b'] }, 'c:1 (tags "a", "b")'],
    [{ metadata: { name: '' }, tags: [...'abcde'] }, 'c:1 (tags "a", "b", "c" and 2 more)'],
    [{ metadata: { name: `"\n${'x'.repeat(999)}` } }, `"\\"\\n${'x'.repeat(77)}…" (c:1)`],
  ])('are quoted, shortened and counted: %#', (own, text) => {
    expect(doctor({ away: { c: 'dead' } }, own)).toMatchObject([{ message: `${text} is dead` }]);
  });

  test('do not make a member on the relay count as flapping', () => {
    expect(doctor({ journals: deaths, reports: { c: { address: 'relay:c' } } })).toEqual([]);
  });
});

describe('what members already know', () => {
  const warns = (...reasons: string[]): Partial<Report> => ({ health: { status: 'connected', ready: true, reasons } });
  const stall = (atMs: number): JournalEntry => ({ type: 'stalled', atMs, ms: 2000 });
  const change = (type: 'suspect' | 'dead', id: string, atMs: number): JournalEntry => ({
    type,
    id,
    address: `${id}:1`,
    atMs,
    incarnation: String(atMs),
  });
  const suspicions = [-30_000, -20_000, -10_000].map((atMs) => change('suspect', 'c', atMs));
  const doctor = (earlier: Faults, later = earlier) => {
    const [one, two] = [facts(earlier), facts(later)];
    return addReported(confirmed(diagnose(one), diagnose(two)), [one, two], 0);
  };
  const brief = (...both: [Faults, Faults?]) =>
    doctor(...both).map(({ code, members, details = [] }) => `${code} ${members} +${details.length}`);

  test.each<[string, Faults, string[]]>([
    [
      'reports a warning that it has never seen',
      { reports: { b: warns('the moon is full') } },
      ['health-warning b +0'],
    ],
    [
      'merges one warning of several members',
      { reports: { a: warns('5 ms late'), b: warns('70 ms late'), c: warns('the moon is full') } },
      ['health-warning a,b +0', 'health-warning c +0'],
    ],
    [
      'merges the warnings about one member',
      { reports: { a: warns('refused c: in use'), b: warns('lost (from c:1)'), c: warns('two have the id c') } },
      ['health-warning c +2'],
    ],
    [
      'adds a warning to the finding of its cause',
      { path: (_, to) => to === 'c' && LOST, reports: { a: warns('c at c:1 loses large packets') } },
      ['large-packets-lost c +1'],
    ],
    [
      'keeps an unrelated warning beside a finding',
      { path: (_, to) => to === 'c' && LOST, reports: { c: warns('two have the id c') } },
      ['large-packets-lost c +0', 'health-warning c +0'],
    ],
    [
      'adds a clock warning to the skew',
      { reports: { a: { aheadMs: 90_000 }, b: warns('dropped: clockDrift') } },
      ['clock-skew a +1'],
    ],
    [
      'reports the problem of a quorum once',
      { reports: { a: { ...election({ problems: ['stuck'] }), ...warns('election "jobs": stuck') } } },
      ['quorum-lost b,c +1'],
    ],
    [
      'accepts a survivor whose peers were forgotten',
      {
        ids: ['a'],
        reports: { a: { health: { status: 'isolated', ready: true, reasons: ['no other member responds'] } } },
      },
      [],
    ],
    ['reports a recent stall', { journals: { c: [stall(-200_000)] } }, ['event-loop-stalled c +0']],
    ['forgets an old stall', { journals: { c: [stall(-301_000)] } }, []],
    ['accepts a few suspicions', { journals: { a: suspicions.slice(1), b: suspicions.slice(1) } }, []],
    [
      'ignores suspicions during its own tests',
      { journals: { a: [-3, -2, -1].map((atMs) => change('suspect', 'c', atMs)) } },
      [],
    ],
    ['reports repeated suspicions', { journals: { a: suspicions } }, ['member-flapping c +0']],
    [
      'reports the death of a running member',
      { journals: { a: [change('dead', 'c', -9000)] } },
      ['member-flapping c +0'],
    ],
    [
      'reports a real death once',
      { away: { c: 'dead' }, journals: { a: [change('dead', 'c', -9000)] } },
      ['member-dead c +0'],
    ],
    [
      'explains suspicions by a stall',
      { journals: { a: suspicions, c: [stall(-10_000)] } },
      ['event-loop-stalled c +1'],
    ],
    [
      'blames an accuser that has stalled',
      { journals: { a: [stall(-9000), change('dead', 'c', -9000)] } },
      ['event-loop-stalled a +0'],
    ],
  ])('%s', (_, faults, expected) => expect(brief(faults)).toEqual(expected));

  test.each([
    ['a:1', 'dropped: messagesInvalid (logged once, counted in stats): type chat from client 1'],
    ['a:1', 'dropped: requestsInvalid'],
    ['a:1', 'dropped: payloadsNotDecoded'],
    ['a:1', 'dropped: incomingRequestsOverLimit'],
    ['a:1', 'dropped: leaf.badHellos'],
    ['a:1', 'authorize failed: jwt malformed'],
    ['a:1', 'schema of chat failed: cannot read length of null'],
    ['ws://a:1/', 'dropped: transport.badHellos'],
    ['ws://a:1/', 'dropped: framesNotOpened'],
  ])('only notes what a visitor causes at %s: %s', (address, reason) => {
    const faults = { reports: { a: { ...warns(reason), address } } };
    expect([brief(faults), harmlessNotes(facts(faults), [])]).toEqual([[], [`${address} reports: ${reason}`]]);
  });

  test.each([
    'dropped: requestsInvalid: type price from c: expected a number',
    'dropped: messagesInvalid: type chat from c: expected a string',
    'dropped: payloadsNotDecoded: type price from c',
    'dropped: requestsWithoutHandler: type price from c',
    'dropped: messagesWithoutHandler: type chat from c',
    'schema of price failed: no account for c',
  ])('takes no refused content for evidence of a stall: %s', (reason) => {
    const faults = { reports: { a: warns(reason) }, journals: { c: [stall(-10_000)] } };
    expect(brief(faults)).toEqual(['event-loop-stalled c +0']);
    expect(harmlessNotes(facts(faults), doctor(faults))).toEqual([`a:1 reports: ${reason}`]);
  });

  test.each(['framesNotOpened', 'joinsRejected', 'effectsFailed', 'assertionsFailed'])(
    'reports %s at a private port',
    (name) => {
      expect(brief({ reports: { a: warns(`dropped: ${name}`) } })).toEqual(['health-warning a +0']);
    },
  );

  test.each<[HealthReason, string[]]>([
    [{ kind: 'advice', text: 'the moon is full' }, []],
    [{ kind: 'callback', text: 'the moon is full' }, []],
    [{ kind: 'dropped', name: 'messagesInvalid', text: 'the moon is full' }, []],
    [{ kind: 'dropped', name: 'effectsFailed', text: 'dropped: messagesInvalid' }, ['health-warning a +0']],
    [{ kind: 'problem', text: 'authorize failed' }, ['health-warning a +0']],
    [{ kind: 'from a later release' as never, text: 'authorize failed' }, ['health-warning a +0']],
  ])('judges %j by its kind alone', (reason, expected) => {
    const faults = { reports: { a: { ...warns(reason.text), reasons: [reason] } } };
    expect([brief(faults), harmlessNotes(facts(faults), []).length]).toEqual([expected, 1 - expected.length]);
  });

  test('keeps the advice about two stores apart', () => {
    const reasons = ['cart1', 'cart2'].map((name) => ({ kind: 'advice', text: `store "${name}": save it` }) as const);
    expect(harmlessNotes(facts({ reports: { a: { reasons } } }), [])).toHaveLength(2);
  });

  test('a store named clock is no symptom of skew', () => {
    const reasons = [{ kind: 'module', name: 'clock', text: 'store "clock": it is full' }] as const;
    const reports = { a: { aheadMs: 90_000 }, b: { reasons } };
    expect(brief({ reports })).toEqual(['clock-skew a +0', 'health-warning b +0']);
  });

  test('names an address that three members advertise', () => {
    const twin = { ...election({ voters: [], problems: ['start more'] }), ...warns('it is alone'), address: 'lb:1' };
    expect(doctor({ reports: { a: twin, b: twin, c: twin } })).toMatchObject([
      { message: '3 members advertise the same address, lb:1', details: ['lb:1 report: it is alone'] },
    ]);
  });

  test("puts a member's own warning first", () => {
    const reports = { a: warns('refused c: in use'), c: warns('dropped: join of c', 'two have the id c') };
    expect(doctor({ reports })[0]?.message).toBe('c:1 reports: two have the id c');
  });

  test('ignores a reason that only one examination saw', () => {
    const starting = { reports: { a: warns('connecting to the other servers') } };
    expect([brief(starting, {}), brief({}, starting)]).toEqual([[], []]);
  });

  test('reports a member that stalls through one examination', () => {
    const [stalled, silent] = [{ journals: { c: [stall(-1000)] } }, { away: { c: 'no-response' as const } }];
    expect([brief(stalled, silent), brief(silent, stalled)]).toEqual(Array(2).fill(['event-loop-stalled c +0']));
  });
});
