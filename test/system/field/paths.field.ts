/** The path between two members carries only a part of the traffic, as behind a strict firewall or in a tunnel. */
import { describe } from 'vitest';
import { type Field, type FieldMember, test } from './field.js';
import type { Fault } from './network.js';

/** Allows for a busy host. `one-carrier.sim.test.ts` has the time bounds. */
const DEADLINE_MS = 10_000;

/** Starts four members and breaks the path between two. @returns all of them, those two first. */
async function breakPath(field: Field, fault: Omit<Fault, 'between'>): Promise<FieldMember[]> {
  const first = await field.start();
  const join = [`${first.host.address}:${field.port}`];
  const members = field.shuffle([first, ...(await Promise.all([1, 2, 3].map(() => field.start({ join }))))]);
  await field.agree(members, DEADLINE_MS);
  const [one, two] = members as [FieldMember, FieldMember];
  await field.network.setFaults({ between: [[one.host], [two.host]], ...fault });
  field.tell(`between ${one.name} and ${two.name} is lost: ${JSON.stringify(fault)}`);
  return members;
}

// Not concurrent, because members that start beside a test can delay its pings.
describe('where the path between two members carries', () => {
  for (const [passes, lost] of [
    ['TCP', 'UDP'],
    ['UDP', 'TCP'],
  ] as const) {
    test(`only ${passes}, the cluster stays whole, and both warn of ${lost} once`, async ({ field, expect }) => {
      const members = await breakPath(field, { protocol: lost === 'UDP' ? 'udp' : 'tcp' });
      const [one, two, ...others] = members as [FieldMember, FieldMember];
      const silent = () => [one, two].filter(({ warnings }) => warnings.length === 0);
      // A failing transport is detected only in use, after two unanswered pings, so keep sending requests.
      for (let i = 0; i < 10 && silent().length > 0; i++) {
        await Promise.all([one.call('ask', { ids: [two.id], text: '' }), two.call('ask', { ids: [one.id], text: '' })]);
      }
      await field.until('both warn', 20_000, () => silent().map(({ name }) => `${name} is silent`));
      await field.agree(members, DEADLINE_MS);
      // Requests need connections.
      if (passes === 'TCP') await field.talk(members, DEADLINE_MS);
      else await Promise.all([field.talk([one, ...others], DEADLINE_MS), field.talk([two, ...others], DEADLINE_MS)]);
      expect(one.warnings).toEqual([expect.stringMatching(`${two.id}.*${lost}`)]);
      expect(two.warnings).toEqual([expect.stringMatching(`${one.id}.*${lost}`)]);
      for (const { doubted } of members) expect([...doubted]).toEqual([]);
    });
  }

  test('only small packets, members see each other and talk', async ({ field, expect }) => {
    const members = await breakPath(field, { aboveBytes: 1280 });
    await field.talk(members, DEADLINE_MS);
    await field.pause(15);
    await field.agree(members, DEADLINE_MS);
    await field.talk(members, DEADLINE_MS);
    expect(members.flatMap(({ warnings }) => warnings)).toEqual([]);

    // A large request is lost, but does not block others for long.
    const [one, two] = members as [FieldMember, FieldMember];
    await one.call('ask', { ids: [two.id], text: 'x'.repeat(5000) });
    await field.until(`${one.name} warns`, 40_000, () => (one.warnings.length > 0 ? [] : [`${one.name} is silent`]));
    await field.talk(members, DEADLINE_MS);
    expect(one.warnings).toEqual([expect.stringMatching(`${two.id}.*large`)]);
    for (const { doubted } of members) expect([...doubted]).toEqual([]);
  });
});
