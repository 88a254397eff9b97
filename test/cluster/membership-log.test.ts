/** The log lines for joins, suspicions, deaths and leaves. */
import { expect, test } from 'vitest';
import { alone, pair, recorder, settled } from '../support/cluster-harness.js';

function logged(logger: ReturnType<typeof recorder>, id: string) {
  return logger.lines.flatMap((line, at) => (logger.fields[at]?.id === id ? { line, ...logger.fields[at] } : []));
}

test('logs a join, a suspicion and a death with reasons', async () => {
  const logger = recorder();
  const [h, a, b] = await pair({ logger }, {});
  await b.close();
  await h.until(() => a.member(b.id)?.state === 'dead', 60_000);
  const common = { id: b.id, address: b.address, reason: expect.any(String) };
  expect(logged(logger, b.id)).toEqual([
    { ...common, line: 'info: isogossip: member joined' },
    { ...common, line: 'info: isogossip: member suspected', by: a.id, reason: expect.stringContaining('pings') },
    { ...common, line: 'info: isogossip: member died', by: a.id },
  ]);
  expect(a.health().reasons).toEqual(['no other member responds']);
});

test('logs a leave as no death, and leaves at debug', async () => {
  const logger = recorder();
  const [h, a, b] = await pair({ logger }, {});
  const leaf = await h.leafAt(a);
  await h.within(Promise.all([b.leave(), leaf.leave()]), 5000);
  await h.clock.advance(60_000);
  expect([b, leaf].flatMap(({ id }) => logged(logger, id).map(({ line }) => line))).toEqual([
    'info: isogossip: member joined',
    'info: isogossip: member left',
    'debug: isogossip: leaf joined',
    'debug: isogossip: leaf left',
  ]);
});

test.each(['a minute', 'close'])('counts the changes above the limit after %s', async (end) => {
  const logger = recorder();
  const [h, a] = await alone({ logger });
  const visit = async () => {
    const visitor = await h.member();
    await h.within(visitor.join(a.address), 5000);
    await h.until(() => a.member(visitor.id) !== undefined, 5000);
    await h.within(visitor.leave(), 5000);
  };
  const joins = () => logger.lines.filter((line) => line.endsWith('member joined')).length;
  for (let n = 0; n < 23; n++) await visit();
  await (end === 'close' ? a.close().then(settled) : h.clock.advance(60_000));
  expect(joins()).toBe(20);
  expect(logger.fields).toContainEqual({ change: 'member joined', count: 3 });
  if (end === 'close') return;
  await visit();
  expect(joins()).toBe(21);
});

test.each([0, 20_000])('logs a return %i ms after a leave as a join', async (ms) => {
  const logger = recorder();
  const [h, a, b] = await pair({ logger }, {});
  await h.within(b.leave(), 5000);
  await h.clock.advance(ms);
  await h.within((await h.member({ id: b.id })).join(a.address), 5000);
  await h.until(() => a.member(b.id)?.state === 'alive', 5000);
  expect(logged(logger, b.id).map(({ line }) => line.split(' ').at(-1))).toEqual(['joined', 'left', 'joined']);
});
