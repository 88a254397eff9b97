/** Individual protocol rules that a whole cluster would rarely exercise. */
import { expect, test } from 'vitest';
import { GossipError, isRefused } from '../../src/base/errors.js';
import type { Effect } from '../../src/protocol/effect.js';
import type { Core } from '../../src/protocol/member.js';
import type { MemberState, NativePacket } from '../../src/wire/packet.js';
import { recordOf as record } from '../support/fake-context.js';
import { hlcAt, idOf, oneCore } from '../support/one-core.js';

function coreWith(...members: number[]): Core {
  const core = oneCore();
  for (const member of members) core.members.merge(record(member), idOf(member));
  core.handle({ type: 'tick' }, 1);
  while (core.updates.size > 0) core.updates.take();
  return core;
}

function give(core: Core, packet: NativePacket, nowMs = core.nowMs): NativePacket[] {
  return sent(core.handle({ type: 'packet', packet, source: { address: 'somewhere', reliable: false } }, nowMs));
}

function sent(effects: readonly Effect[]): NativePacket[] {
  return effects.flatMap((effect) => (effect.type === 'send' ? [effect.packet as NativePacket] : []));
}

/** Delivers a membership update from member `by` about the state of member `about`. */
function tell(core: Core, by: number, about: number, state: MemberState, incarnation = hlcAt(0)): void {
  const news = [{ kind: 'state', id: idOf(about), incarnation, state, by: idOf(by) } as const];
  give(core, { type: 'news', from: idOf(by), news });
}

test('a member with a working link refutes every death', () => {
  const core = coreWith(1, 2);
  for (let times = 0; times < 3; times++) {
    const { incarnation } = core.self;
    for (const more of [1n, 2n]) tell(core, 1, 0, 'dead', incarnation + more);
    expect(core.self.state).toBe('alive');
    expect(core.self.incarnation).toBeGreaterThan(incarnation + 2n);
  }
});

test("a dead member's table spreads no suspicion, but is refuted", () => {
  const core = coreWith(1, 2);
  core.members.mergeState(core.members.get(idOf(1)) as never, hlcAt(0), 'dead', idOf(2));
  const suspect = { ...record(2), state: 'suspect' as const };
  give(core, { type: 'state', from: idOf(1), records: [suspect], last: true, whole: false });
  const { id, incarnation, state, version } = suspect;
  const summary = {
    type: 'summary',
    parts: 1,
    of: [],
    members: [{ id, incarnation, state, version }],
    more: false,
  } as const;
  give(core, { ...summary, from: idOf(1) });
  expect(core.members.get(id)?.state).toBe('alive');
  const { incarnation: before } = core.self;
  give(core, {
    type: 'state',
    from: idOf(1),
    records: [{ ...record(0), incarnation: before, state }],
    last: true,
    whole: false,
  });
  expect(core.self.incarnation).toBeGreaterThan(before);
  give(core, { ...summary, from: idOf(2) });
  expect(core.members.get(id)?.state).toBe('suspect');
});

test('a death is a suspicion in a table, final in an update', () => {
  const core = coreWith(1, 2, 3);
  const dead = { ...record(2), state: 'dead' as const };
  give(core, { type: 'state', from: idOf(1), records: [dead], last: true, whole: false });
  expect(core.members.get(idOf(2))?.state).toBe('suspect');
  tell(core, 1, 3, 'dead');
  expect(core.members.get(idOf(3))?.state).toBe('dead');
});

test('a pull that repeats an id gets one record', () => {
  const core = coreWith(1, 2);
  const [state] = give(core, { type: 'pull', from: idOf(1), ids: Array.from({ length: 100 }, () => idOf(2)) });
  expect(state).toMatchObject({ type: 'state', records: [{ id: idOf(2) }] });
});

test('ignores unknown members that are dead or leaving', () => {
  const core = coreWith(1);
  for (const state of ['dead', 'leaving'] as const) {
    give(core, { type: 'news', from: idOf(1), news: [{ kind: 'record', record: record(7, { state }) }] });
    tell(core, 1, 8, state);
  }
  expect(core.stats()).toMatchObject({ members: 2 });
  expect(core.stats().pullsSent).toBeUndefined();
});

test('pulls a large record from the member that announced it', () => {
  const core = coreWith(1, 2);
  const { metadata, ...mention } = record(2, { version: hlcAt(5), address: 'elsewhere', metadataBytes: 5000 });
  expect(metadata).toEqual({});
  give(core, { type: 'news', from: idOf(1), news: [{ kind: 'record', record: mention }] });
  expect(core.members.get(idOf(2))).toMatchObject({ version: hlcAt(0), address: 'm2' });
  const pulls = sent(core.handle({ type: 'tick' }, core.nowMs + 100)).filter(({ type }) => type === 'pull');
  expect(pulls).toMatchObject([{ type: 'pull', ids: [idOf(2)] }]);
});

test('sends an oversized record alone, and stops gossiping it', () => {
  const core = coreWith(1, 2);
  const tags = Array.from({ length: 60 }, (_, i) => `${i}`.padStart(60, 'x'));
  core.members.merge(record(2, { version: hlcAt(5), tags }), idOf(2));
  core.members.merge(record(1, { version: hlcAt(5) }), idOf(1));
  // A ping stays small.
  expect(give(core, { type: 'ping', seq: 1, from: idOf(1), news: [] })).toMatchObject([{ type: 'ack', news: [] }]);
  const told: NativePacket[] = [];
  for (let i = 0; i < 100 && core.updates.size > 0; i++)
    told.push(...sent(core.handle({ type: 'tick' }, core.nowMs + 100)));
  expect(core.updates.size).toBe(0);
  expect(
    told.filter(
      (packet) =>
        packet.type === 'news' && packet.news.some((one) => one.kind === 'record' && one.record.tags.length === 60),
    ).length,
  ).toBeGreaterThan(0);
});

test('gossip also ends in a cluster of two', () => {
  const core = coreWith(1);
  core.members.merge(record(1, { version: hlcAt(5) }), idOf(1));
  // Stay within a second. Later the unanswered pings cause new updates.
  for (let i = 0; i < 10; i++) core.handle({ type: 'tick' }, core.nowMs + 100);
  expect(core.updates.size).toBe(0);
});

test('a probe interrupted by a pause causes no suspicion', () => {
  const core = coreWith(1, 2, 3);
  let pings: NativePacket[] = [];
  for (let i = 0; i < 30 && pings.length === 0; i++) {
    pings = sent(core.handle({ type: 'tick' }, core.nowMs + 50)).filter(({ type }) => type === 'ping');
  }
  expect(pings).toHaveLength(1);
  core.handle({ type: 'tick' }, core.nowMs + 60_000);
  expect(core.stats()).toMatchObject({ pauses: 1, membersAlive: 4, suspicionsRunning: 0 });
  expect(core.stats().probesFailed).toBeUndefined();
});

function pingsOf(effects: readonly Effect[]): { to: string; reliable: boolean }[] {
  return effects.flatMap((effect) =>
    effect.type === 'send' && effect.packet.type === 'ping'
      ? effect.to.map((to) => ({ to, reliable: effect.reliable }))
      : [],
  );
}

const refused = {
  type: 'send-failed',
  address: 'm1',
  reliable: true,
  error: new GossipError('ERR_UNREACHABLE', 'nobody listens', {
    cause: Object.assign(new Error('refused'), { code: 'ECONNREFUSED' }),
  }),
} as const;

test("recognizes a refused dial by the error's cause", () => {
  const { error } = refused;
  expect(isRefused(error)).toBe(true);
  expect(isRefused(new GossipError('ERR_UNREACHABLE', 'outer', { cause: error }))).toBe(true);
  expect(isRefused(new GossipError('ERR_UNREACHABLE', 'no answer'))).toBe(false);
  expect(isRefused({ code: 'ECONNREFUSED' })).toBe(false);
  const endless = new Error('endless');
  endless.cause = endless;
  expect(isRefused(endless)).toBe(false);
});

test('a full queue or failed lookup is no evidence', () => {
  for (const code of ['ERR_OVERLOADED', 'ERR_RESOLVE'] as const) {
    const core = coreWith(1, 2, 3);
    const error = new GossipError(code, 'ours');
    const effects = core.handle({ type: 'send-failed', address: 'm1', reliable: true, error }, core.nowMs);
    expect(pingsOf(effects)).toEqual([]);
    expect(core.stats().evidence).toBeUndefined();
  }
});

test('an accused member restarts its own suspicions', () => {
  for (const accused of [false, true]) {
    const core = coreWith(1, 2, 3, 4, 5, 6);
    for (const by of [2, 3, 4, 5]) tell(core, by, 1, 'suspect');
    const fromMs = core.nowMs;
    const until = (ms: number) => {
      while (core.nowMs < fromMs + ms) core.handle({ type: 'tick' }, core.nowMs + 25);
      return core.members.get(idOf(1))?.state;
    };
    // 2 × max(1, log10 7) × 0.9 s.
    expect(until(1500)).toBe('suspect');
    if (accused) tell(core, 2, 0, 'suspect', core.self.incarnation);
    expect(until(1850)).toBe(accused ? 'suspect' : 'dead');
    expect(until(3250)).toBe(accused ? 'suspect' : 'dead');
    expect(until(3350)).toBe('dead');
  }
});

test('requests announced messages sooner after a link ends', () => {
  const core = coreWith(1, 2, 3);
  const announce = (by: number, atMs: number) => {
    const messages = [{ origin: idOf(3), messageId: hlcAt(atMs), hops: 1 }];
    give(core, { type: 'ihave', from: idOf(by), messages }, core.nowMs + 1);
  };
  const grafts = (packets: readonly NativePacket[]) => packets.filter(({ type }) => type === 'graft');
  announce(1, 100);
  while (grafts(sent(core.handle({ type: 'tick' }, core.nowMs + 1))).length === 0);
  // That graft now has a probe timeout in which to get a response.
  core.tree.pendingGrafts.hurry();
  announce(2, 200);
  const fromMs = core.nowMs;
  let asked: NativePacket[] = [];
  while (asked.length === 0) asked = grafts(sent(core.handle({ type: 'tick' }, core.nowMs + 1)));
  expect(asked).toMatchObject([{ messages: [{ messageId: hlcAt(200) }] }]);
  // A tenth of one to three gossip intervals.
  expect(core.nowMs - fromMs).toBeLessThanOrEqual(core.timing.gossipIntervalMs * 0.3 + 1);
});

test('behind a slow link, another peer is tried ever more rarely', () => {
  const core = coreWith(1, 2, 3);
  const name = (atMs: number) => ({ origin: idOf(3), messageId: hlcAt(atMs), hops: 1 });
  const rest = { previous: 0n, tag: '', reliable: true, messageType: 200, payload: new Uint8Array(1) };
  const asked: bigint[][] = [];
  const pass = (untilMs: number, push?: (nowMs: number) => number) => {
    while (core.nowMs < untilMs) {
      const nowMs = core.nowMs + 10;
      const packets = push
        ? give(
            core,
            { type: 'relay', offset: 0, total: 0, from: idOf(1), messages: [{ ...name(push(nowMs)), ...rest }] },
            nowMs,
          )
        : sent(core.handle({ type: 'tick' }, nowMs));
      for (const packet of packets) if (packet.type === 'graft') asked.push(packet.messages.map((m) => m.messageId));
    }
  };
  const { gossipIntervalMs } = core.timing;
  const triedMs: number[] = [];
  // It stays a second behind, and the other peer keeps announcing.
  for (let untilMs = 2000; untilMs <= 12_000; untilMs += gossipIntervalMs) {
    pass(untilMs, (nowMs) => nowMs - 1000);
    if (asked.splice(0).length > 0) triedMs.push(untilMs);
    give(core, { type: 'ihave', from: idOf(2), messages: [name(core.nowMs)] }, core.nowMs);
  }
  expect(triedMs).toEqual([2600]);
  // Nothing arrives any more.
  pass(15_000);
  expect(asked.flat()).toContain(name(12_001).messageId);
});

test('grafts after a link ends only if nothing is arriving', () => {
  const core = coreWith(1, 2, 3, 4);
  const name = (atMs: number) => ({ origin: idOf(4), messageId: hlcAt(atMs), hops: 1 });
  const rest = { previous: 0n, tag: '', reliable: true, messageType: 200, payload: new Uint8Array(1) };
  const grafts: number[] = [];
  const look = (packets: readonly NativePacket[]) => {
    if (packets.some(({ type }) => type === 'graft')) grafts.push(core.nowMs);
  };
  const push = () => {
    look(
      give(
        core,
        { type: 'relay', offset: 0, total: 0, from: idOf(1), messages: [{ ...name(core.nowMs - 500), ...rest }] },
        core.nowMs + 10,
      ),
    );
  };
  const announce = () => look(give(core, { type: 'ihave', from: idOf(2), messages: [name(core.nowMs)] }, core.nowMs));
  while (core.nowMs < 2000) push();
  core.handle({ type: 'disconnected', address: 'm3' }, core.nowMs);
  const endedMs = core.nowMs;
  push();
  announce();
  while (core.nowMs < endedMs + 450) push();
  expect(grafts).toEqual([]);
  core.handle({ type: 'disconnected', address: 'm1' }, core.nowMs);
  announce();
  const silentMs = core.nowMs;
  while (core.nowMs < silentMs + 100) look(sent(core.handle({ type: 'tick' }, core.nowMs + 1)));
  // A tenth of one to three gossip intervals.
  expect(grafts).toHaveLength(1);
  expect(grafts[0]).toBeLessThanOrEqual(silentMs + core.timing.gossipIntervalMs * 0.3 + 1);
});
