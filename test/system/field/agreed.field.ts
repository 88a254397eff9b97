/** Locks, leaders and stores stay consistent through deployments, partitions and clock skew. */
import { describe } from 'vitest';
import { type Field, type FieldMember, test } from './field.js';

/** Starts three voters and `others` more members, and waits until all agree. Also returns a restart function. */
async function start(field: Field, others: number) {
  const hosts = await field.hosts(3 + others);
  const addresses = hosts.map(({ address }) => `${address}:${field.port}`);
  const voters = addresses.slice(0, 3);
  const options = { voters, join: addresses };
  const members = await Promise.all(hosts.map((host) => field.start({ host, ...options })));
  await field.agree(members, 20_000);
  const again = ({ host }: FieldMember) => field.start({ host, ...options });
  return { voters: members.slice(0, 3), others: members.slice(3) as [FieldMember, FieldMember], again };
}

/** Waits until one of them leads. */
async function leaderOf(
  field: Field,
  members: readonly FieldMember[],
): Promise<{ leader: FieldMember; token: number }> {
  for (let tries = 0; tries < 100; tries++) {
    for (const leader of members) {
      const token = await leader.call('leads');
      if (token > 0) return { leader, token };
    }
    await field.pause(0.2);
  }
  throw new Error('nobody leads');
}

describe.concurrent('agreed state', () => {
  test('keeps a lock through a rolling restart of all voters', async ({ field, expect }) => {
    const { voters, others, again } = await start(field, 2);
    const [ada, ben] = others;
    const { token } = await ada.call('acquire', 20_000);
    const before = await leaderOf(field, voters);
    const waiting = ben.call('acquire', 100_000);
    waiting.catch(() => {}); // it ends with the test
    for (const voter of field.shuffle(voters)) {
      await voter.call('close');
      await voter.kill();
      voters[voters.indexOf(voter)] = await again(voter);
    }
    // A successful extend proves that she is still the only holder.
    await ada.call('extend');
    expect((await ada.call('held')).token).toBe(token);
    field.tell('Ada lets go');
    await ada.call('release');
    expect((await waiting).token).toBeGreaterThan(token);
    expect((await leaderOf(field, voters)).token).toBeGreaterThan(before.token);
  });

  test('has no lock or leader in a minority partition', async ({ field, expect }) => {
    const { voters, others } = await start(field, 2);
    const [ada, ben] = others;
    const { token } = await ada.call('acquire', 20_000);
    const { leader, token: led } = await leaderOf(field, voters);
    const rest = voters.filter((one) => one !== leader);
    const hosts = (members: FieldMember[]) => members.map(({ host }) => host);
    await field.network.setFaults({ between: [hosts([leader, ada]), hosts([...rest, ben])] });
    field.tell(`${leader.name}, which leads, and Ada are cut off`);
    await field.pause(1);
    const { untilMs } = await ada.call('held');
    const next = await ben.call('acquire', 60_000);
    expect(next.token).toBeGreaterThan(token);
    expect(next.atMs).toBeGreaterThan(untilMs);
    expect((await ada.call('held')).token).toBe(0);
    await expect(ada.call('acquire', 1000)).rejects.toThrow(/a majority of the voters did not respond/);
    expect((await leaderOf(field, rest)).token).toBeGreaterThan(led);
    expect(await leader.call('leads')).toBe(0);
    await field.network.setFaults();
    field.tell('healed');
    await ben.call('extend');
    await ben.call('release');
    expect((await ada.call('acquire', 60_000)).token).toBeGreaterThan(next.token);
  });

  test('tolerates temporary clock skew of holder and leader', async ({ field, expect }) => {
    const { voters, others } = await start(field, 1);
    const [ada] = others;
    const { token } = await ada.call('acquire', 20_000);
    const { leader } = await leaderOf(field, voters);
    for (const sign of [1, -1]) {
      const seconds = sign * (5 + field.random.below(50));
      await Promise.all([ada, leader].map((one) => field.setClock(one, seconds)));
      await field.pause(2);
      await ada.call('extend');
      await Promise.all([ada, leader].map((one) => field.setClock(one, 0)));
      await field.pause(2);
      await ada.call('extend');
    }
    expect((await ada.call('held')).token).toBe(token);
  });

  test('in a store converges after a partition, including deletes', async ({ field, expect }) => {
    const members = await Promise.all((await field.hosts(5)).map((host) => field.start({ host })));
    const [first, ...rest] = members as [FieldMember, ...FieldMember[]];
    await Promise.all(rest.map((one) => one.call('join', [`${first.host.address}:${field.port}`])));
    await field.agree(members, 20_000);
    await Promise.all(['kept', 'deleted'].map((key) => first.call('write', { key, value: 'before' })));
    const mixed = field.shuffle(members);
    const [few, many] = [mixed.slice(0, 2), mixed.slice(2)] as [[FieldMember], [FieldMember]];
    await field.network.setFaults({ between: [few.map(({ host }) => host), many.map(({ host }) => host)] });
    field.tell(`${few.map(({ name }) => name)} are cut off`);
    const alone = expect(few[0].call('write', { key: 'of few', value: 'alone' })).rejects.toThrow(
      /members confirmed the write/,
    );
    await many[0].call('write', { key: 'kept', value: 'after' });
    await many[0].call('write', { key: 'deleted' });
    await alone;
    await field.network.setFaults();
    field.tell('healed');
    const wanted = JSON.stringify({ kept: 'after', 'of few': 'alone' });
    for (const member of members) {
      const has = async () => JSON.stringify(Object.fromEntries(Object.entries(await member.call('read')).sort()));
      for (let tries = 0; tries < 100 && (await has()) !== wanted; tries++) await field.pause(0.2);
      expect(await has()).toBe(wanted);
    }
  });
});
