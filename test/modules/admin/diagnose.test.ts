/** The diagnosis as a pure function: each fault, and the situations that only look like one. */
import { describe, expect, test } from 'vitest';
import type { QuorumReport } from '../../../src/modules/admin/calls.js';
import { confirmed, diagnose, type Examination, type Path } from '../../../src/modules/admin/diagnose.js';
import { chooseTargets } from '../../../src/modules/admin/examine.js';
import type { MemberInfo, Unanswered } from '../../../src/modules/admin/types.js';

type Report = Examination['reports'][number];

interface Faults {
  ids?: string[];
  reports?: Record<string, Partial<Report>>;
  away?: Record<string, Unanswered['reason']>;
  path?(from: string, to: string): Partial<Path> | false;
  views?: Examination['views'];
}

/** A healthy cluster with some faults. */
function facts({ ids = ['a', 'b', 'c'], reports = {}, away = {}, path, views }: Faults = {}): Examination {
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
    ...reports[id],
  });
  const targets = ids.filter((id) => !away[id] || away[id] === 'no-response');
  return {
    members: ids.map(member),
    reports: there.map(report),
    unanswered: Object.entries(away).map(([id, reason]) => ({ id, address: `${id}:1`, reason, message: reason })),
    views: { all: ids, ...views },
    paths: there.flatMap((from) =>
      targets.map((to): Path => ({ from, to, tcp: 'ok', udp: 'ok', ...path?.(from, to) })),
    ),
  };
}

const found = (faults: Faults) =>
  diagnose(facts(faults)).map(({ code, from, members }) => `${code} ${from ? `${from} > ` : ''}${members}`);
const CUT = { tcp: 'failed', udp: 'failed' } as const;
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
    ['an older library', { away: { c: 'older' } }, ['versions-differ c']],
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
