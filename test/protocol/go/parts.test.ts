/** Unit tests of the Go rules. Each runs with a fake context, and only the other parts that it needs. */
import { describe, expect, test } from 'vitest';
import { GossipError } from '../../../src/base/errors.js';
import { Hlc } from '../../../src/base/hlc.js';
import { Exchanges } from '../../../src/protocol/go/exchanges.js';
import { Introductions } from '../../../src/protocol/go/introductions.js';
import { LeafRequests } from '../../../src/protocol/go/leaf-requests.js';
import type { GoContext, LeafJoin, Rules } from '../../../src/protocol/go/packets.js';
import { V1Peers } from '../../../src/protocol/go/peers.js';
import { Presence } from '../../../src/protocol/go/presence.js';
import { Relay } from '../../../src/protocol/go/relay.js';
import { Sender } from '../../../src/protocol/go/sender.js';
import type { MemberRow } from '../../../src/protocol/membership/row.js';
import type { AddressedPacket, BroadcastMessage, MemberRecord, MemberState } from '../../../src/wire/packet.js';
import type { V1Message, V1Packet } from '../../../src/wire/v1/packet.js';
import { fakeContext } from '../../support/fake-context.js';
import { EPOCH_MS, hlcAt, idOf } from '../../support/one-core.js';

type Reply = (reply?: V1Packet, error?: GossipError) => void;

/**
 * A context for member 0, which has the v1 plug-in, with Go peers 1 and 2 and the members in `others`. `log` describes what the part under
 * test does, and `questions` holds its requests, to which the test must respond.
 */
function beside(others: readonly number[] = []) {
  const log: string[] = [];
  const questions: { to: string; question: V1Packet; reply: Reply }[] = [];
  const hlc = new Hlc(EPOCH_MS);
  const name = (to: MemberRow | readonly MemberRow[] | string) =>
    typeof to === 'string' ? to : [to].flat().map((row) => (row as MemberRow).address);
  const context = fakeContext([1, 2, ...others], {
    hlc,
    mint: () => hlc.now(context.nowMs),
    tooFarAhead: () => false,
    config: { refuseVersion: () => undefined },
    compression: { isAcceptedBy: () => false },
    contacts: { contact: (address: string) => void log.push(`contact ${address}`) },
    prober: { probeNow: (row: MemberRow) => void log.push(`ask ${row.address}`) },
    leaves: { host: undefined as { rows(): MemberRow[] } | undefined, handOver: (_: AddressedPacket) => undefined },
  });
  for (const n of [1, 2]) context.row(n).traits = { ...context.row(n).traits, dialect: 'v1' };
  context.self.traits = { ...context.self.traits, bilingual: true };
  const known = context.members;
  const active = () => known.natives();
  const goPeers = () => active().filter(({ dialect }) => dialect === 'v1');
  const memory = new Map(
    [1, 2].map((n) => [idOf(n), { introduced: true, latestId: 0n, leafJoins: new Map<string, LeafJoin>() }]),
  );
  type Memory = NonNullable<ReturnType<typeof memory.get>>;
  const rules = {
    peers: {
      active: goPeers,
      forwardsTo: () => true,
      markReceived() {},
      get: (row: MemberRow) => memory.get(row.id) as Memory,
    },
    sender: {
      send: (to: readonly MemberRow[], { message }: V1Packet) => void log.push(`${message.kind} ${name(to)}`),
      keepAlive() {},
    },
    exchanges: {
      sendRequest: (to: string, question: V1Packet, reply: Reply) => void questions.push({ to, question, reply }),
      respond: (_: unknown, __: V1Packet, message?: V1Message) => void log.push(`answer ${message?.kind}`),
      refuse: () => void log.push('refuse'),
    },
    presence: { whenKnown() {} },
  };
  Object.assign(known, { active });
  return {
    context: context as typeof context & GoContext,
    log,
    questions,
    rules: rules as typeof rules & Rules,
    members: known,
  };
}

/** A packet from Go peer `n`. */
function from(n: number, message: V1Message, change: Partial<V1Packet> = {}): V1Packet {
  const rest = { dialect: 'v1', type: 200, messageId: hlcAt(1000), ttl: 0, replyExpected: false } as const;
  return { ...rest, senderId: idOf(n), message, ...change };
}

describe('relay', () => {
  const messageOf = (n: number): BroadcastMessage => {
    const name = { origin: idOf(n), messageId: hlcAt(1), hops: 0 };
    return { ...name, messageType: 200, payload: new Uint8Array(1), tag: '', reliable: true };
  };

  test("forwards a Go peer's broadcast to our other peers", () => {
    const { context, log, rules } = beside();
    new Relay(context, rules).broadcast(messageOf(1), 'm1');
    expect(log).toEqual(['data m2']);
  });

  test('forwards broadcasts at once, except old ones from before our incarnation', () => {
    const { context, log, rules } = beside([3]);
    rules.peers.forwardsTo = ((id: string) => id === idOf(2)) as () => boolean;
    const relay = new Relay(context, rules);
    relay.broadcast(messageOf(3), undefined);
    expect(log).toEqual(['data m2']);
    context.pass(30_000);
    relay.broadcast(messageOf(3), undefined);
    expect(log).toHaveLength(2);
    context.self.incarnation = context.mint();
    relay.broadcast(messageOf(3), undefined);
    expect(log).toHaveLength(2);
  });
});

describe('peers', () => {
  function peersOf(self: number) {
    const { context, members } = beside([3, 4, 5]);
    const bilingual = [0, 3, 4, 5].map((n) => context.row(n));
    for (const row of bilingual) row.traits = context.self.traits;
    context.self = context.row(self);
    const natives = () => bilingual.filter((row) => row !== context.self);
    const merged: string[] = [];
    const mergeState = (row: MemberRow, _: bigint, state: MemberState) => {
      merged.push(state);
      row.state = state;
    };
    Object.assign(members, { natives, size: 6, epoch: 0, mergeInfo() {}, mergeState });
    return { context, merged, peers: new V1Peers(context) };
  }

  test('each Go peer has one forwarder, and forwarders vary', () => {
    const all = [0, 3, 4, 5].map(peersOf);
    const forwarders = Array.from({ length: 20 }, (_, i) =>
      all.flatMap(({ peers }, n) => (peers.forwardsTo(idOf(100 + i)) ? [n] : [])),
    );
    expect(forwarders.every(({ length }) => length === 1)).toBe(true);
    expect(new Set(forwarders.flat()).size).toBe(4);
  });

  test('new packets revive a suspect; only `alive` revives a leaver', () => {
    const { context, merged, peers } = peersOf(0);
    const row = context.row(1);
    peers.markReceived(row, hlcAt(5));
    row.state = 'suspect';
    peers.markReceived(row, hlcAt(5));
    expect(merged).toEqual([]);
    peers.markReceived(row, hlcAt(6));
    peers.leaving(row, hlcAt(7));
    peers.markReceived(row, hlcAt(8));
    expect(merged).toEqual(['alive', 'leaving']);
    peers.markReceived(row, hlcAt(9), true);
    expect(merged).toEqual(['alive', 'leaving', 'alive']);
    // Other members report its leave before an older packet from it arrives.
    Object.assign(row, { state: 'leaving', incarnation: hlcAt(20) });
    peers.markReceived(row, hlcAt(10), true);
    expect(merged).toHaveLength(3);
  });
});

test('uses connections until a peer sends UDP, except for keep-alives', () => {
  const { context } = beside();
  const takes = new Set<string>();
  const sent: string[] = [];
  const send = (to: readonly MemberRow[], _: V1Packet, reliable: boolean) =>
    void sent.push(`${to.map(({ address }) => address)} ${reliable ? 'reliably' : 'by datagram'}`);
  const peers = { get: ({ id }: MemberRow) => ({ hasSocket: takes.has(id) }) };
  const sender = new Sender({ send }, peers, true);
  const to = [context.row(1), context.row(2)];
  const packet = from(0, { kind: 'leave' });
  takes.add(idOf(2));
  sender.send(to, packet, false);
  sender.keepAlive(to, packet);
  sender.send(to, packet, true);
  expect(sent).toEqual(['m2 by datagram', 'm1 reliably', 'm1,m2 by datagram', 'm1,m2 reliably']);
});

test("responses repeat the request's id, and refusals match the module", () => {
  const { context } = beside();
  const effects: { type: string; exchange: number; packet?: V1Packet }[] = [];
  const emit = (effect: (typeof effects)[number]) => void effects.push(effect);
  const exchanges = new Exchanges(Object.assign(context, { emit }));
  const question = from(1, { kind: 'data', payload: new Uint8Array(1) }, { type: 94, targetId: idOf(0) });
  exchanges.respond({ reliable: true, exchange: 3 }, question, { kind: 'leave' });
  exchanges.refuse({ reliable: true, exchange: 4 }, question);
  exchanges.refuse({ reliable: true, exchange: 5 }, { ...question, type: 200 });
  expect(effects).toMatchObject([
    { exchange: 3, packet: { type: 0, messageId: question.messageId, targetId: idOf(0) } },
    { exchange: 4, packet: { message: { kind: 'refusal', answer: { ok: false } } } },
    { exchange: 5 },
  ]);
  expect(effects[2]?.packet).toBeUndefined();
});

test('adds a joining peer once it responds to our join', () => {
  const { context, log, questions, rules, members } = beside();
  const merged: string[] = [];
  const merge = (record: MemberRecord) => {
    merged.push(record.address);
    return context.row(1);
  };
  Object.assign(members, { merge, count: () => 3, setAddress() {} });
  const record = (_: string, address: string) => ({ address });
  Object.assign(rules.peers, { record, mergeInfo() {} });
  const introductions = new Introductions(context, rules);
  const said = { id: idOf(9), address: 'm9', tags: [], metadataTime: 0n, metadata: {} };
  const join = { kind: 'join', ...said, protocolVersion: 1, applicationVersion: '', state: 'alive' } as const;
  expect(introductions.onJoin(from(9, join), join)).toMatchObject({ accepted: true, id: idOf(0) });
  expect(introductions.onJoin(from(9, join), { ...join, protocolVersion: 2 })).toMatchObject({ accepted: false });
  expect(log).toEqual(['contact m9']);
  expect(merged).toEqual([]);
  const found: unknown[] = [];
  for (let i = 0; i < 3; i++) introductions.contact('m9', (contact) => found.push(contact));
  const answer = { kind: 'join-reply', ...said, accepted: true, reason: '', nodes: [] } as const;
  questions[0]?.reply(from(9, answer));
  questions[1]?.reply();
  questions[2]?.reply(undefined, new GossipError('ERR_UNREACHABLE', 'nobody'));
  expect(found).toEqual([
    'go',
    'native',
    expect.objectContaining({ message: expect.stringMatching(/^m9: nobody; .* encryption key/) }),
  ]);
  expect(merged).toEqual(['m9']);
});

test("a peer's member list triggers joins, never state changes", () => {
  const { context, log, rules, members } = beside([3, 4]);
  Object.assign(members, { count: () => 4 });
  const introductions = new Introductions(context, rules);
  context.row(4).state = 'dead';
  const entry = (n: number, state: MemberState) => ({ id: idOf(n), address: `m${n}`, state, stateTime: 0n });
  const entries = [entry(0, 'dead'), entry(3, 'dead'), entry(4, 'suspect'), entry(8, 'alive'), entry(9, 'dead')];
  const answer = introductions.onPushPull(context.row(1), entries);
  expect(log).toEqual(['contact m4', 'contact m8']);
  expect(context.row(3).state).toBe('alive');
  expect(answer).toMatchObject({ kind: 'push-pull', entries: [{ id: idOf(2), state: 'alive' }] });
});

describe('leaves', () => {
  /** Members 11 to 15 are our leaves. */
  function withLeaves() {
    const all = beside([11, 12, 13, 14, 15]);
    const { context } = all;
    const rows = [11, 12, 13, 14, 15].map((n) => context.row(n));
    for (const row of rows) row.traits = { ...row.traits, via: idOf(0) };
    context.leaves.host = { rows: () => rows };
    return all;
  }

  test("holds a leaf's packets until the peer has been joined", () => {
    const { context, log, questions, rules } = withLeaves();
    const presence = new Presence(context, rules);
    presence.whenKnown(context.row(11), context.row(1), 10, () => log.push('now'));
    presence.start();
    context.pass(1400);
    const asked = () =>
      questions.splice(0).map(({ to, question }) => `${to} by ${Number(`0x${question.senderId.slice(-2)}`)}`);
    expect(log).toEqual([]);
    const said = { id: idOf(1), address: 'm1', tags: [], metadataTime: 0n, metadata: {}, nodes: [] };
    questions[0]?.reply(from(1, { kind: 'join-reply', ...said, accepted: true, reason: '' }));
    expect(log).toEqual(['now']);
    // A join without a response is retried.
    questions[1]?.reply();
    const again = questions[1]?.question.senderId;
    expect(new Set(asked()).size).toBe(10);
    context.pass(1400);
    expect(questions.splice(0).map(({ question }) => question.senderId)).toEqual([again]);
    // The number of waiting packets is limited.
    for (let i = 0; i < 600; i++) presence.whenKnown(context.row(12), context.row(1), 10, () => log.push('late'));
    expect(context.counted.filter((name) => name === 'waitingOverLimit')).toHaveLength(100);
  });

  test('does not retry a peer that rejected a leaf', () => {
    const { context, questions, rules } = withLeaves();
    const presence = new Presence(context, rules);
    presence.start();
    context.pass(1400);
    const said = { tags: [], metadataTime: 0n, metadata: {}, nodes: [], accepted: false, reason: 'no' };
    for (const { to, reply } of questions.splice(0)) {
      const n = Number(to.slice(1));
      reply(from(n, { kind: 'join-reply', id: idOf(n), address: to, ...said }));
    }
    context.pass(10_000);
    expect(questions).toEqual([]);
  });

  test('only our own leaves can respond, within two seconds', () => {
    const { context, log, rules } = withLeaves();
    const requests = new LeafRequests(context, rules.exchanges);
    const ask = (leaf: number, atMs: number) =>
      requests.forwardRequest(
        context.row(leaf),
        from(1, { kind: 'leave' }, { messageId: hlcAt(atMs) }),
        new Uint8Array(1),
        {
          reliable: true,
        },
      );
    ask(11, 1);
    requests.onResponse(idOf(11), idOf(1), hlcAt(1), new Uint8Array(2));
    expect(log.splice(0)).toEqual(['answer data']);
    ask(11, 2);
    context.pass(1999);
    expect(log).toEqual([]);
    context.pass(1);
    expect(log.splice(0)).toEqual(['refuse']);
    context.row(12).traits = { ...context.row(12).traits, via: idOf(3) };
    ask(12, 3);
    expect(log).toEqual(['refuse']);
  });
});
