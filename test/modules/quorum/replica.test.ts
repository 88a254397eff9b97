/** Single steps of one replica, for cases that random histories rarely reach. */
import { decode, encode } from '@msgpack/msgpack';
import { expect, test } from 'vitest';
import type { ReplicaInput } from '../../../src/modules/quorum/input.js';
import { nameOf } from '../../../src/modules/quorum/log.js';
import { type QuorumMessage, readSavedState } from '../../../src/modules/quorum/messages.js';
import { Replica } from '../../../src/modules/quorum/replica.js';

const IDS = ['a#1', 'b#1', 'c#1'];
const names = ['a', 'b', 'c'];
const NOTHING = { apply: () => null, snapshot: () => null, restore: () => {} };

/** A voter with a disk that has started again at time 0: its lease is 1000, its promise 1250. */
function restarted(): Replica {
  const saved = {
    ...{ id: 'a#1', term: 3, votedFor: 'a#1' },
    snapshot: { index: 0, term: 0, configuration: { voters: [] }, state: null },
    entries: [
      { type: 'voters', term: 1, configuration: { voters: IDS } } as const,
      { type: 'command', term: 2, command: 'old' } as const,
    ],
  };
  const options = {
    name: 'a',
    names,
    machine: NOTHING,
    leaseMs: 1000,
    random: () => 0,
    wallMs: () => 0,
    boot: '2',
    durable: true,
  };
  return new Replica({ ...options, saved }, 0);
}

const DEFAULTS: object = { from: 'b#1', to: 'a#1', leaseMs: 1000, wallMs: 0 };
const hear = (replica: Replica, message: object, atMs: number) =>
  replica
    .handle({ type: 'message', message: { ...DEFAULTS, ...message } as QuorumMessage }, atMs)
    .flatMap((effect) => (effect.type === 'send' ? [effect.message] : []));

test('a restarted voter waits out its possible promise', () => {
  const vote = { type: 'vote', term: 4, lastIndex: 9, lastTerm: 3, forced: false, anew: false, names };
  for (const pre of [true, false]) {
    expect(hear(restarted(), { ...vote, pre }, 1249)).toEqual([]);
    expect(hear(restarted(), { ...vote, pre }, 1251)).toContainEqual(
      expect.objectContaining({ type: 'vote-reply', to: 'b#1', pre, granted: true }),
    );
  }
  // Its leader has given its lease up itself.
  expect(hear(restarted(), { ...vote, pre: false, forced: true }, 1)).toHaveLength(1);
});

test('state without a vote survives MessagePack', () => {
  const higher = { type: 'append', term: 5, sentAtMs: 0, previousIndex: 9, previousTerm: 4, entries: [], commit: 0 };
  const message = { from: 'b#1', to: 'a#1', leads: true, ...higher } as QuorumMessage;
  const [effect] = restarted().handle({ type: 'message', message }, 1);
  const state = effect?.type === 'save' ? effect.state : undefined;
  expect(readSavedState(decode(encode(state)))).toMatchObject({ term: 5, votedFor: null });
});

test('commits earlier terms only with a current entry', () => {
  const replica = restarted();
  replica.handle({ type: 'tick' }, 1251);
  hear(replica, { type: 'vote-reply', term: 4, pre: true, granted: true }, 1252);
  const said = hear(replica, { type: 'vote-reply', term: 4, pre: false, granted: true }, 1253);
  expect(said.filter(({ type }) => type === 'append')).toHaveLength(2);
  const reply = { type: 'append-reply', term: 4, sentAtMs: 1253, lastIndex: 3, eligible: true };
  hear(replica, { ...reply, match: 2 }, 1254);
  expect([replica.committed, replica.leads(1254)]).toEqual([0, false]);
  hear(replica, { ...reply, match: 3 }, 1255);
  expect([replica.committed, replica.leads(1255)]).toEqual([3, true]);
  // The lease counts from the send time, not from the reply.
  expect([replica.leads(2252), replica.leads(2253)]).toEqual([true, false]);
});

test('retries rejected entries with the next heartbeat', () => {
  const replica = restarted();
  replica.handle({ type: 'tick' }, 1251);
  hear(replica, { type: 'vote-reply', term: 4, pre: true, granted: true }, 1252);
  hear(replica, { type: 'vote-reply', term: 4, pre: false, granted: true }, 1253);
  const reply = { type: 'append-reply', term: 4, sentAtMs: 1253, lastIndex: 0, eligible: true };
  let appends = 0;
  for (let i = 0; i < 1000; i++) appends += hear(replica, { ...reply, match: -1 }, 1253).length;
  // One after the other, back to where their logs meet.
  expect(appends).toBe(1);
  expect(hear(replica, { ...reply, match: 3 }, 1254)).toContainEqual(expect.objectContaining({ to: 'b#1', commit: 3 }));
  for (let i = 0; i < 1000; i++) appends += hear(replica, { ...reply, match: -1 }, 1255).length;
  expect(appends).toBe(1);
  const sent = replica.handle({ type: 'tick' }, 1600);
  expect(sent).toContainEqual({ type: 'send', message: expect.objectContaining({ type: 'append', to: 'b#1' }) });
});

test('a new quorum needs all voters, then only majorities', () => {
  const options = {
    name: 'a',
    names,
    machine: NOTHING,
    leaseMs: 1000,
    random: () => 0,
    wallMs: () => 5001,
    boot: '1',
    durable: false,
  };
  const replica = new Replica(options, 0);
  replica.handle({ type: 'tick' }, 0);
  for (const from of ['b#1', 'c#1'])
    hear(replica, { type: 'vote-reply', from, term: 1, pre: true, granted: true, wallMs: 5001 }, 1);
  // The wall's clock, so that no former token is greater.
  expect(replica.term).toBe(5_001_000);
  const vote = { type: 'vote-reply', term: 5_001_000, pre: false, granted: true };
  hear(replica, vote, 2);
  expect(replica.leader).toBeUndefined();
  hear(replica, { ...vote, from: 'c#1' }, 2);
  expect(replica.leader).toBeDefined();
  const reply = { type: 'append-reply', term: 5_001_000, sentAtMs: 2, lastIndex: 1, match: 1, eligible: true };
  hear(replica, reply, 3);
  expect([replica.committed, replica.leads(3)]).toEqual([0, false]);
  hear(replica, { ...reply, from: 'c#1' }, 3);
  // If it died now the others would need all voters once more.
  expect([replica.committed, replica.leads(3)]).toEqual([1, false]);
  hear(replica, { ...reply, sentAtMs: 3, lastIndex: 2, match: 2 }, 4);
  expect([replica.committed, replica.leads(4)]).toEqual([2, true]);
});

test('the others replace a first leader that stops immediately', () => {
  const { options } = restarted();
  const replicas = names.map((name, i) => {
    return new Replica({ ...options, name, saved: undefined, boot: '1', durable: false, random: () => i / 3 }, 0);
  });
  let stopped: Replica | undefined;
  for (let nowMs = 0; nowMs < 20_000; nowMs += 10) {
    const inputs: [Replica, ReplicaInput][] = replicas.map((replica) => [replica, { type: 'tick' }]);
    for (const [replica, input] of inputs) {
      if (replica === stopped) continue;
      const effects = replica.handle(input, nowMs);
      if (replica.leads(nowMs)) {
        if (stopped) return;
        // What it would have sent now never leaves.
        stopped = replica;
        continue;
      }
      for (const effect of effects) {
        if (effect.type !== 'send') continue;
        const { message } = effect;
        const to = replicas.find(({ name }) => name === nameOf(message.to));
        if (to) inputs.push([to, { type: 'message', message }]);
      }
    }
  }
  expect.fail(stopped ? 'nobody leads after it' : 'nobody ever led');
});

test('a replica changes name only while it is uncounted', () => {
  const take = (replica: Replica, name: string) => {
    const effects = replica.handle({ type: 'called', name }, 1);
    return [replica.name, effects.some(({ type }) => type === 'save')];
  };
  const { options } = restarted();
  const fresh = (name: string) => new Replica({ ...options, name, saved: undefined }, 0);
  // One of those that begin, one that is counted, one that is neither.
  expect(take(fresh('a'), 'x')).toEqual(['a', false]);
  expect(take(restarted(), 'x')).toEqual(['a', false]);
  const saved = { ...options.saved, id: 'd#1' } as typeof options.saved & object;
  const entry = { type: 'voters', term: 3, configuration: { voters: [...IDS, 'd#1'] } } as const;
  expect(take(new Replica({ ...options, saved: { ...saved, entries: [entry] } }, 0), 'x')).toEqual(['d', false]);
  const stranger = new Replica({ ...options, saved }, 0);
  expect(take(stranger, 'x')).toEqual(['x', true]);
  expect([stranger.id, stranger.term, stranger.log.lastIndex]).toEqual(['x#1', 3, 2]);
  // It keeps its state and regains its former id, which a peer that it has not met yet may count.
  take(stranger, 'd');
  expect(stranger.id).toBe('d#1');
  expect(take(fresh('d'), 'x')).toEqual(['x', true]);
});

test('a reply from an earlier term renews no lease', () => {
  const replica = restarted();
  replica.handle({ type: 'tick' }, 1251);
  hear(replica, { type: 'vote-reply', term: 4, pre: true, granted: true }, 1252);
  hear(replica, { type: 'vote-reply', term: 4, pre: false, granted: true }, 1253);
  const reply = { type: 'append-reply', term: 4, sentAtMs: 1253, lastIndex: 3, match: 3, eligible: true };
  hear(replica, reply, 1254);
  expect(replica.leads(2252)).toBe(true);
  replica.handle({ type: 'tick' }, 1600);
  // Its clock restarted and had also shown 1500 before.
  hear(replica, { ...reply, sentAtMs: 1500, match: -1 }, 1700);
  expect(replica.counters.repliesNobodyAskedFor).toBe(1);
  expect([replica.leads(2252), replica.leads(2253)]).toEqual([true, false]);
  hear(replica, { ...reply, sentAtMs: 1600 }, 1701);
  expect([replica.leads(2599), replica.leads(2600)]).toEqual([true, false]);

  // Neither do we repeat it to a leader that would believe us.
  const old = { type: 'append', term: 3, sentAtMs: 1500, previousIndex: 3, previousTerm: 4, entries: [], commit: 0 };
  const [answer] = hear(replica, { ...old, leads: true }, 1702);
  expect(answer).toMatchObject({ type: 'append-reply', term: 4, match: -1 });
  expect((answer as { sentAtMs: number }).sentAtMs).toBeLessThan(-1e15);
});

test('a delayed heartbeat does not prove a live leader', () => {
  const replica = restarted();
  const word = { type: 'append', term: 3, previousIndex: 2, previousTerm: 2, entries: [], commit: 0, leads: true };
  hear(replica, { ...word, sentAtMs: 100 }, 1000);
  hear(replica, { ...word, sentAtMs: 50 }, 2000);
  const vote = { type: 'vote', from: 'c#1', term: 4, lastIndex: 9, lastTerm: 3, pre: true, forced: false, anew: false };
  expect(hear(replica, { ...vote, names }, 2249)).toEqual([]);
  expect(hear(replica, { ...vote, names }, 2251)).toContainEqual(expect.objectContaining({ granted: true }));
  // One that was sent later is.
  hear(replica, { ...word, sentAtMs: 150 }, 2300);
  expect(hear(replica, { ...vote, names }, 3549)).toEqual([]);
});

test('honors the longer lease of its leader, also after a restart', () => {
  const append = { type: 'append', term: 5, sentAtMs: 0, previousIndex: 2, previousTerm: 2, entries: [], commit: 0 };
  const message = { from: 'b#1', to: 'a#1', leads: true, leaseMs: 8000, ...append } as QuorumMessage;
  const vote = { type: 'vote', from: 'c#1', term: 6, lastIndex: 9, lastTerm: 5, pre: true, forced: false, names };
  const replica = restarted();
  const [effect] = replica.handle({ type: 'message', message }, 0);
  const saved = readSavedState(decode(encode(effect?.type === 'save' && effect.state, { ignoreUndefined: true })));
  for (const voter of [replica, new Replica({ ...replica.options, saved }, 0)]) {
    // It neither votes nor becomes a candidate.
    expect(hear(voter, vote, 9999)).toEqual([]);
    expect(hear(voter, vote, 10_001)).toContainEqual(expect.objectContaining({ type: 'vote-reply', granted: true }));
  }
});
