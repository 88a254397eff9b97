/** Unit tests of the parts of failure detection. Each runs with a fake context, and only the other parts that it needs. */
import { describe, expect, test } from 'vitest';
import { Congestion } from '../../../src/protocol/failure/congestion.js';
import { ConnectionChecks } from '../../../src/protocol/failure/connection-checks.js';
import { DeadMembers } from '../../../src/protocol/failure/dead-members.js';
import { LocalHealth } from '../../../src/protocol/failure/local-health.js';
import { Paths } from '../../../src/protocol/failure/paths.js';
import { Pings, Responder } from '../../../src/protocol/failure/pings.js';
import { Prober } from '../../../src/protocol/failure/probe.js';
import { ProbeOrder } from '../../../src/protocol/failure/probe-order.js';
import { Refutation } from '../../../src/protocol/failure/refutation.js';
import { SuspicionTable } from '../../../src/protocol/failure/suspicion.js';
import type { MemberRow } from '../../../src/protocol/membership/row.js';
import type { MemberState } from '../../../src/wire/packet.js';
import { fakeContext, type Sent } from '../../support/fake-context.js';
import { EPOCH_MS, hlcAt, idOf } from '../../support/one-core.js';

/** A context with pings and local health, which most parts use. `parts` adds whatever else a part needs. */
function withPings<T extends object>(others: readonly number[], parts: T) {
  const none = { updates: { take: () => [] }, connections: { pinged() {}, ended() {} }, goRules: undefined };
  const context = fakeContext(others, { ...none, refutation: { recover() {} }, ...parts });
  const health = new LocalHealth(context);
  const pings = new Pings(Object.assign(context, { health }));
  return Object.assign(context, { health, pings });
}

const brief = (sent: readonly Sent[]) =>
  sent.map(({ to, packet, reliable }) => `${packet.type} ${to}${reliable ? ' reliably' : ''}`);

/** The sequence number of the first ping or ping-req. */
function seqOf(sent: readonly Sent[]): number {
  for (const { packet } of sent) if ('seq' in packet) return packet.seq;
  throw new Error('nobody was pinged');
}

describe('probe', () => {
  function prober(...others: number[]) {
    const verdicts: unknown[] = [];
    const context = withPings(others, {
      paths: { doubt() {} },
      suspicion: {
        suspect: (row: MemberRow, helpers: readonly string[]) => verdicts.push([row.id, helpers.length]),
        refused: (_: MemberRow, hard: boolean) => verdicts.push(hard ? 'hard' : 'soft'),
        tell() {},
      },
    });
    const nack = (seq: number, by: number, refused: boolean) =>
      context.pings.onNack({ type: 'nack', seq, from: idOf(by), refused });
    return Object.assign(context, { verdicts, nack, prober: new Prober(context) });
  }

  test('pings directly, then indirectly and over TCP, then suspects', () => {
    const { nack, pass, prober: probes, row, sent, verdicts } = prober(1, 2, 3, 4);
    probes.probeNow(row(1));
    const seq = seqOf(sent);
    expect(brief(pass(0))).toEqual(['ping m1']);
    const asked = pass(450);
    expect(brief(asked)).toEqual([expect.stringMatching(/^ping-req m\d,m\d,m\d$/), 'ping m1 reliably']);
    nack(seq, 2, false);
    expect(verdicts).toEqual([]);
    pass(450);
    expect(verdicts).toEqual([[idOf(1), 1]]);
  });

  test('accepts an ack only from the target or a helper', () => {
    for (const [from, answers] of [
      [1, true],
      [2, false],
    ] as const) {
      const { counted, pass, pings, prober: probes, row, sent, verdicts } = prober(1, 2);
      probes.probeNow(row(1));
      pings.onAck({ type: 'ack', seq: seqOf(sent), from: idOf(from), news: [] }, true);
      expect(counted.includes('acksFromOthers')).toBe(!answers);
      pass(1000);
      expect(verdicts).toHaveLength(answers ? 0 : 1);
    }
  });

  test('finds hard evidence when the helpers are refused too', () => {
    for (const helpers of [[2, 3], [2]]) {
      const { nack, pass, prober: probes, row, sent, verdicts } = prober(1, 2, 3, 4);
      probes.probeNow(row(1), 'refused');
      expect(sent[1]?.packet).toMatchObject({ type: 'ping-req', dial: true });
      for (const by of helpers) nack(seqOf(sent), by, true);
      pass(100);
      expect(verdicts).toEqual(helpers.length === 2 ? [[idOf(1), 2], 'hard'] : []);
      pass(900);
      expect(verdicts).toEqual([[idOf(1), helpers.length], helpers.length === 2 ? 'hard' : 'soft']);
    }
  });

  test('redials a connection only once if it keeps closing', () => {
    const { pass, pings, prober: probes, row } = prober(1, 2, 3, 4);
    let dials = 0;
    for (let i = 0; i < 20; i++) {
      probes.probeNow(row(1), 'closed');
      const sent = pass(2);
      dials += sent.filter(({ reliable }) => reliable).length;
      if (sent.length > 0) pings.onAck({ type: 'ack', seq: seqOf(sent), from: idOf(1), news: [] }, true);
    }
    expect(dials).toBe(1);
  });

  test('the probe order visits every member once per round', () => {
    const probed: string[] = [];
    const others = [1, 2, 3, 4, 5, 6, 7];
    const context = withPings(others, {
      config: { epochMs: EPOCH_MS },
      prober: { probeNow: ({ id }: MemberRow) => probed.push(id) },
      catchUp() {},
    });
    const order = new ProbeOrder(context);
    for (const n of others) order.changed(idOf(n), true);
    order.start();
    context.pass(7 * 900);
    expect(probed.sort()).toEqual(others.map(idOf));
  });
});

describe('suspicion', () => {
  function suspicions(...others: number[]) {
    const context = withPings(others, {
      updates: { take: () => [], addState() {} },
      prober: { probeNow() {} },
      paths: { congestion: { stretch: () => 1 } },
    });
    const members = Object.assign(context.members, {
      hasAlivePeer: true,
      mergeState(row: MemberRow, _: bigint, state: MemberState, by: string) {
        Object.assign(row, { state });
        table.stateChanged(row, by);
      },
    });
    const table = new SuspicionTable(Object.assign(context, { members }));
    return Object.assign(context, { members, table });
  }

  test('three confirmations cut the timeout to a sixth', () => {
    for (const confirmed of [false, true]) {
      const { pass, row, table } = suspicions(1, 2, 3, 4, 5, 6);
      table.suspect(row(1), confirmed ? [idOf(2), idOf(3), idOf(4)] : [], false);
      // 2 × max(1, log10 7) × 0.9 s.
      const lastsMs = confirmed ? 1800 : 6 * 1800;
      pass(lastsMs - 1);
      expect(row(1).state).toBe('suspect');
      pass(2);
      expect(row(1).state).toBe('dead');
    }
  });

  test("tells helpers a suspicion in its accuser's name", () => {
    const { members, pass, row, table } = suspicions(1, 2, 3);
    table.tell([row(3)], row(1));
    expect(pass(0)).toEqual([]);
    members.mergeState(row(1), row(1).incarnation, 'suspect', idOf(2));
    table.tell([row(3)], row(1));
    expect(pass(0)).toMatchObject([{ to: ['m3'], packet: { news: [{ id: idOf(1), state: 'suspect', by: idOf(2) }] } }]);
  });

  test('restarts and pings when the suspect sends a packet', () => {
    const { pass, row, table } = suspicions(1, 2, 3, 4, 5, 6);
    table.suspect(row(1), [], false);
    pass(5000);
    row(1).lastReceivedMs = 5000;
    expect(brief(pass(5801))).toEqual(['ping m1 reliably', 'ping m1']);
    pass(10_000);
    expect(row(1).state).toBe('suspect');
  });

  test('a progressing transfer postpones death for a limited time', () => {
    for (const [transferS, deadS] of [
      [20, 30],
      [300, 100],
    ] as const) {
      const { pass, row, table } = suspicions(1);
      table.suspect(row(1), [], false);
      let seconds = 0;
      while (row(1).state === 'suspect') {
        if (seconds <= transferS) table.progressed(row(1));
        pass(1000);
        seconds++;
      }
      expect(seconds).toBeGreaterThanOrEqual(deadS);
      expect(seconds).toBeLessThanOrEqual(deadS + 2);
    }
  });

  test('progress before a suspicion does not postpone death', () => {
    const { pass, row, table } = suspicions(1);
    table.progressed(row(1));
    table.suspect(row(1), [], false);
    pass(1801);
    expect(row(1).state).toBe('dead');
  });

  test('declares death on hard evidence twice without a packet between', () => {
    for (const answers of [false, true]) {
      const { pass, row, table } = suspicions(1, 2, 3, 4);
      table.suspect(row(1), [], true);
      table.refused(row(1), true);
      expect(row(1).state).toBe('suspect');
      pass(540);
      if (answers) row(1).lastReceivedMs = 540;
      table.refused(row(1), true);
      expect(row(1).state).toBe(answers ? 'suspect' : 'dead');
    }
  });

  test('an isolated member postpones declaring a death', () => {
    const { health, pass, row, table } = suspicions(1, 2, 3, 4, 5);
    health.markReceived();
    pass(10);
    table.suspect(row(1), [idOf(2), idOf(3), idOf(4)], false);
    pass(3000);
    expect(row(1).state).toBe('suspect');
    for (let i = 0; i < 8; i++) {
      health.markReceived();
      pass(500);
    }
    expect(row(1).state).toBe('dead');
  });

  test('a damped member that still receives declares no deaths', () => {
    const { health, pass, row, self, table } = suspicions(1, 2, 3, 4, 5);
    self.state = 'dead';
    table.suspect(row(1), [idOf(2), idOf(3), idOf(4)], false);
    for (let i = 0; i < 120; i++) {
      health.markReceived();
      pass(500);
    }
    expect(row(1).state).toBe('suspect');
  });
});

test('refutes with a new incarnation only for a current accusation', () => {
  const told: string[] = [];
  const context = withPings([1], {
    hlc: { last: hlcAt(1), observe() {} },
    leaves: { host: undefined },
    updates: { take: () => [], addState: () => told.push('news'), retract() {} },
    suspicion: { restart() {} },
  });
  const members = Object.assign(context.members, { renewSelf: () => told.push('renewed'), updateSelf() {} });
  const refutation = new Refutation(Object.assign(context, { members, returns: { refuted() {} } }));
  refutation.onOpinion({ incarnation: hlcAt(0), state: 'suspect' }, idOf(1));
  expect(told.splice(0)).toEqual(['renewed', 'news']);
  refutation.onOpinion({ incarnation: hlcAt(0) - 1n, state: 'suspect' }, idOf(1));
  expect(told).toEqual(['news']);
});

test('replaces a silent connection and pings over the new one', () => {
  const effects: unknown[] = [];
  const context = withPings([1], {
    emit: (effect: object) => void effects.push(effect),
    prober: { probeNow() {} },
  });
  const paths = { congestion: new Congestion(context), doubt() {}, losesConnections: () => false };
  const connections = new ConnectionChecks(Object.assign(context, { paths }));
  Object.assign(context.connections, {
    pinged: (row: MemberRow, seq: number) => connections.pinged(row, seq),
    ended: (seq: number) => connections.ended(seq),
  });
  context.pings.verify(context.row(1));
  context.pings.onAck({ type: 'ack', seq: seqOf(context.sent), from: idOf(1), news: [] }, true);
  context.pass(5000);
  expect(effects).toEqual([]);
  context.pings.verify(context.row(1));
  expect(brief(context.pass(1801))).toEqual(['ping m1 reliably', 'ping m1 reliably']);
  expect(effects).toEqual([{ type: 'renew', address: 'm1' }]);
  // Further silent pings do not add to the rate of new connections.
  for (let n = 0; n < 10; n++) {
    context.pings.verify(context.row(1));
    context.pass(100);
  }
  context.pass(5000);
  effects.length = 0;
  context.pass(1800);
  expect(effects).toEqual([{ type: 'renew', address: 'm1' }]);
});

test('diagnoses lost datagrams although some TCP pings time out', () => {
  const incidents: string[] = [];
  const context = withPings([1], {
    incidents: { begin: ({ code }: { code: string }) => incidents.push(code), end() {} },
    sendAlone() {},
  });
  const paths = new Paths(context);
  paths.datagramMs = 1e9;
  paths.doubt(context.row(1), 'datagram');
  let answers = 0;
  for (let i = 0; i < 200 && incidents.length === 0; i++) {
    for (const { packet, reliable } of context.pass(100)) {
      if (reliable && 'seq' in packet && ++answers % 4 > 0)
        context.pings.onAck({ ...packet, type: 'ack', from: idOf(1), news: [] }, true);
    }
  }
  expect(incidents).toEqual(['datagrams-lost']);
  expect(paths.losesDatagrams(context.row(1))).toBe(true);
});

test('a late ack of a TCP-only member starts no UDP test', () => {
  const incidents: string[] = [];
  const context = withPings([1], {
    incidents: { begin: ({ code }: { code: string }) => incidents.push(code), end() {} },
    sendAlone() {},
  });
  const row = context.row(1);
  row.traits = { ...row.traits, tcpOnly: true };
  new Paths(context).doubt(row, 'datagram');
  let datagrams = 0;
  for (let i = 0; i < 300; i++) {
    for (const { packet, reliable } of context.pass(100)) {
      if (!reliable) datagrams++;
      else if ('seq' in packet) context.pings.onAck({ ...packet, type: 'ack', from: row.id, news: [] }, true);
    }
  }
  expect({ incidents, datagrams }).toEqual({ incidents: [], datagrams: 0 });
});

test('notifies a dead member of its death only once it responds', () => {
  const context = withPings([1, 2], { contacts: { contact() {} } });
  const rows = [1, 2].map(context.row);
  const members = Object.assign(context.members, { gone: () => rows, atAddress: () => [] });
  new DeadMembers(Object.assign(context, { members })).start();
  context.row(1).state = 'dead';
  let asked: Sent[] = [];
  while (!asked.some(({ reliable }) => !reliable)) asked = context.pass(10);
  expect(brief(asked)).toEqual(['ping m1']);
  context.pings.onAck({ type: 'ack', seq: seqOf(asked), from: idOf(1), news: [] }, true);
  expect(brief(context.pass(0))).toEqual(['ping m1', 'ping m1 reliably']);
});

test('a helper pings the target once and reports', () => {
  const context = withPings([1, 2], {
    contacts: { contact() {} },
  });
  const responder = new Responder(context);
  const request = { type: 'ping-req', seq: 8, from: idOf(2), target: idOf(1), dial: true } as const;
  responder.onPingReq(request, context.row(2));
  const seq = seqOf(context.sent);
  expect(brief(context.pass(0))).toEqual(['ping m1', 'ping m1 reliably']);
  // This ack is not from the target.
  context.pings.onAck({ type: 'ack', seq, from: idOf(2), news: [] }, true);
  expect(context.pass(1000)).toMatchObject([{ to: ['m2'], packet: { type: 'nack', seq: 8 } }]);
});
