/** Exceptions from application code in a quorum: the caller gets an error, it is logged, and all voters continue. */
import { expect, test, vi } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import type { Cluster } from '../../../src/index.js';
import { refusal } from '../../../src/modules/quorum/requests.js';
import { Harness, recorder } from '../../support/cluster-harness.js';
import { TRUSTING } from '../../support/trusting.js';
import { leaderOf, led, quorumOf, type WordsMember } from './words.js';

const broken = (text: string) => () => {
  throw new TypeError(text);
};

/** Three voters and a client, with their logs. */
async function stage(options: Parameters<typeof quorumOf>[2] = {}) {
  const harness = new Harness();
  const loggers = [0, 1, 2, 3].map(recorder);
  const members = await harness.members(4, (i) => ({ logger: loggers[i] as ReturnType<typeof recorder> }));
  const { quorums, leader } = await led(harness, members, () => options);
  const [first, second] = quorums.slice(0, 3).filter((quorum) => quorum !== leader) as [WordsMember, WordsMember];
  const errors = () => loggers.map(({ lines }) => lines.filter((line) => line.startsWith('error')));
  return { harness, members, quorums, leader, first, second, client: quorums[3] as WordsMember, loggers, errors };
}

test('a throwing command fails only for its proposer', async () => {
  const { harness, quorums, leader, first, client, loggers, errors } = await stage();
  for (const { machine } of quorums) {
    const { apply } = machine;
    machine.apply = (word) => (word === 'bad' ? broken('no such word')() : apply.call(machine, word));
  }
  const { token } = leader.leadership ?? {};
  for (const at of [leader, first, client]) {
    const failed = expect(at.propose('bad')).rejects.toMatchObject({ code: 'ERR_HANDLER' });
    await harness.within(failed, 500);
    await harness.within(at.propose('good'), 500);
  }
  await harness.clock.advance(3000);
  expect(leader.leadership?.token).toBe(token);
  for (const quorum of quorums.slice(0, 3)) {
    expect(quorum.machine.words).toEqual(['good', 'good', 'good']);
    expect(quorum.stats().machineFailed).toBe(3);
  }
  const line = 'error: isogossip: quorum "words": machine.apply failed';
  expect(errors()).toEqual([[line], [line], [line], []]);
  expect(loggers[0]?.fields.at(loggers[0].lines.indexOf(line))).toMatchObject({ error: 'no such word' });
});

test('a throwing query fails immediately for its caller', async () => {
  const { harness, quorums, leader, client, errors } = await stage();
  for (const { machine } of quorums) machine.query = broken('no such question');
  for (const at of [leader, client]) {
    const failed = expect(at.query(null)).rejects.toMatchObject({ code: 'ERR_HANDLER' });
    await harness.within(failed, 500);
  }
  await harness.clock.advance(3000);
  expect(leader.isLeader()).toBe(true);
  expect(errors().flat()).toEqual(['error: isogossip: quorum "words": machine.query failed']);
});

test('a failure and a refusal have different codes', () => {
  expect(refusal({ refused: 'unwelcome' })?.code).toBe('ERR_REFUSED');
  expect(refusal({ refused: 'unwelcome', failed: true })?.code).toBe('ERR_HANDLER');
});

test('failing snapshots keep the log and limit new commands', async () => {
  const { harness, quorums, leader, errors } = await stage();
  const { snapshot } = leader.machine;
  for (const { machine } of quorums) machine.snapshot = broken('too large');
  let taken = 0;
  const propose = () => leader.propose('a').then(() => ++taken);
  for (let i = 0; i < 10; i++) {
    const some = Array.from({ length: 50 }, propose);
    await harness.within(Promise.all(some), 2000);
  }
  const refused = expect(Promise.all(Array.from({ length: 50 }, propose))).rejects.toMatchObject({
    code: 'ERR_OVERLOADED',
  });
  await harness.within(refused, 2000);
  expect(taken).toBeGreaterThan(500);
  expect(leader.stats().logEntries).toBeLessThan(520);
  expect(errors().flat()).toContain('error: isogossip: quorum "words": machine.snapshot failed');
  for (const { machine } of quorums) machine.snapshot = snapshot;
  leader.machine.snapshot = snapshot;
});

test('counts and logs exceptions from options and handlers', async () => {
  const harness = new Harness();
  const logger = recorder();
  const [member, other] = (await harness.members(2, () => ({ logger }))) as [Cluster, Cluster];
  let fails = false;
  const quorum = await quorumOf(harness, member, {
    voters: ['m0'],
    eligible: () => (fails ? broken('no zone')() : true),
    accepts: broken('no rule'),
  });
  quorum.on('applied', broken('no listener'));
  await harness.until(() => quorum.isLeader(), 3000);
  await harness.within(quorum.propose('a'), 1000);
  const client = await quorumOf(harness, other, { voters: ['m0'] });
  const refused = expect(client.propose('b')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  await harness.within(refused, 1000);
  fails = true;
  expect(quorum.isLeader()).toBe(false);
  fails = false;
  await harness.until(() => quorum.isLeader(), 10_000);
  const line = 'error: isogossip: quorum "words":';
  expect(logger.lines.filter((one) => one.startsWith('error'))).toEqual([
    `${line} a handler of applied failed`,
    `${line} option accepts failed`,
    `${line} option eligible failed`,
  ]);
});

test('the eligible option may call isLeader', async () => {
  const harness = new Harness();
  const [member] = (await harness.members(1)) as [Cluster];
  let load = 0;
  let asked = 0;
  let quorum: WordsMember | undefined;
  const leads = () => quorum?.isLeader() === true;
  const eligible = () => {
    asked++;
    return !(leads() && load > 1);
  };
  quorum = await quorumOf(harness, member, { voters: ['m0'], eligible });
  await harness.until(leads, 3000);
  load = 2;
  await harness.until(() => !leads(), 3000);
  expect(asked).toBeLessThan(1000);
});

test('a disk that fails stops its voter, with the cause in the log', async () => {
  const save = vi.fn();
  const { leader, harness, errors } = await stage({ storage: { load: () => undefined, save } });
  save.mockImplementation(async () => broken('the disk is full')());
  const open = leader.propose('a', { timeoutMs: 500 }).catch(({ code }) => code);
  expect(await harness.within(open, 1000)).toBe('ERR_TIMEOUT');
  expect(leader.stats().storageFailed).toBe(1);
  const line = 'error: isogossip: quorum "words": storage.save failed, so this voter has stopped participating';
  expect(errors().flat()).toContain(line);
});

test('accepts checks leaf queries, or all as an object', async () => {
  const harness = new Harness();
  const members = await harness.members(3);
  const gateway = await createGateway(members[0] as Cluster, { ...TRUSTING, url: 'wss://a/' });
  const leaf = await harness.leaf(new Map([['wss://a/', gateway]]));
  await harness.within(leaf.join(), 5000);
  const isNoPage = (_: unknown, from: { via?: unknown }) => from.via === undefined;
  for (const [name, accepts, outcomes] of [
    ['function', isNoPage, ['ERR_REFUSED', 'ERR_REFUSED']],
    ['both', { command: isNoPage, question: isNoPage }, ['ERR_REFUSED', 'ERR_REFUSED']],
    ['questions', { question: isNoPage }, ['answered', 'ERR_REFUSED']],
  ] as const) {
    const quorums: WordsMember[] = [];
    for (const member of members) quorums.push(await quorumOf(harness, member, { name, accepts }));
    await harness.until(() => leaderOf(quorums) !== undefined, 3000);
    const page = await quorumOf(harness, leaf, { name });
    const outcome = (promise: Promise<unknown>) =>
      harness.within(
        promise.then(
          () => 'answered',
          ({ code }) => code,
        ),
        3000,
      );
    expect([await outcome(page.propose('a')), await outcome(page.query(null))]).toEqual(outcomes);
  }
  for (const accepts of [7, { questions: isNoPage }, { command: true }]) {
    const bad = quorumOf(harness, members[0] as Cluster, { name: 'bad', accepts: accepts as never });
    await expect(bad).rejects.toMatchObject({ code: 'ERR_OPTION' });
  }
});
