/** Late acks distinguish congestion from an outage and from lost large packets. */
import { expect, test } from 'vitest';
import { Congestion } from '../../../src/protocol/failure/congestion.js';
import { Paths } from '../../../src/protocol/failure/paths.js';
import { Pings } from '../../../src/protocol/failure/pings.js';
import { fakeContext } from '../../support/fake-context.js';
import { idOf } from '../../support/one-core.js';

test('only repeated late acks stretch timeouts, for a while', () => {
  const context = fakeContext([], {});
  const congestion = new Congestion(context);
  const stretches = () => [1, 4].map((n) => congestion.stretch(idOf(n)));
  context.pass(5000);
  // The end of an outage.
  for (const n of [1, 2, 3]) for (const sinceMs of [0, 1000, 2000]) congestion.late(idOf(n), sinceMs);
  expect(stretches()).toEqual([1, 1]);
  context.pass(2000);
  congestion.late(idOf(1), 5000);
  expect(stretches()).toEqual([5, 1]);
  for (const n of [2, 3]) congestion.late(idOf(n), 5000);
  expect(stretches()).toEqual([5, 5]);
  context.pass(18_000);
  expect(stretches()).toEqual([1, 1]);
});

test.each([
  { late: [], expected: { incidents: ['large-packets-lost'], tests: 3, path: 'lost' } },
  { late: [2], expected: { incidents: ['large-packets-lost'], tests: 3, path: 'lost' } },
  { late: [1], expected: { incidents: ['large-packets-lost'], tests: 3, path: 'lost' } },
  { late: [1, 1], expected: { incidents: [], tests: 0, path: 'pass' } },
  { late: [2, 3, 4], expected: { incidents: [], tests: 0, path: 'pass' } },
])('large packets are $expected.path after late acks of $late', ({ late, expected }) => {
  const incidents: string[] = [];
  let tests = 0;
  const context = fakeContext([1, 2, 3, 4], {
    health: { score: 0 },
    updates: { take: () => [] },
    connections: { pinged() {}, ended() {} },
    goRules: undefined,
    incidents: { begin: ({ code }: { code: string }) => void incidents.push(code), end() {} },
    sendAlone: () => void tests++,
  });
  const pings = new Pings(context);
  const paths = new Paths(Object.assign(context, { pings }));
  for (const n of late) paths.congestion.late(idOf(n), 0);
  paths.doubt(context.row(1), 'large');
  for (let i = 0; i < 150; i++) {
    for (const { packet } of context.pass(100)) {
      if (packet.type === 'ping') pings.onAck({ ...packet, type: 'ack', from: idOf(1) }, true);
    }
  }
  expect({ incidents, tests, path: paths.largePackets(idOf(1)) }).toEqual(expected);
});
