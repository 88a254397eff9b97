/** Open tabs of the release, while their gateways are updated with and without the changelog's steps for access. */
import { expect, test } from 'vitest';
import type { GatewayOptions } from '../../../src/gateway/gateway.js';
import { ask, note, outcomeOf, TabWorld } from '../../support/tab-world.js';
import { describeReleases, today } from './versions.js';

const authorize = () => true;

await describeReleases('the steps for access', (released) => {
  test.each<[string, GatewayOptions, GatewayOptions]>([
    ['no option', {}, { authorize, expose: '*' }],
    ['types only', { expose: [note, ask] }, { authorize, expose: [note, ask, { leaves: 'none' }] }],
  ])('keep a tab of a gateway with %s, also in a rollback', async (_, before, after) => {
    const w = new TabWorld();
    let server = await w.server({ version: released, options: before });
    const tab = await w.tab(server, released);
    const sent: string[] = [];
    const answers: { value: unknown }[] = [];
    for (const [version, options] of [[today, after] as const, [released, before] as const]) {
      const former = server;
      server = await w.server({ version, options });
      server.cluster.handle(ask, ({ data }) => data);
      await w.run(2000);
      tab.to = server;
      const left = outcomeOf(former.cluster.leave().then(former.kill));
      for (let n = 0; n < 50; n++) {
        const text = `${version.name} ${n}`;
        sent.push(text);
        await server.cluster.broadcast(note, text);
        answers.push(outcomeOf(tab.cluster.request(server.cluster.id, ask, text)));
        await w.run(100);
      }
      await w.run(5000);
      expect([left.value, tab.cluster.self.via]).toEqual(['done', server.cluster.id]);
    }
    expect([tab.notes, tab.reports]).toEqual([sent, []]);
    expect(answers.map(({ value }) => value)).toEqual(sent.map(() => 'done'));
  });

  test('a tab names a forgotten entry, and returns once it is added', async () => {
    const w = new TabWorld();
    const forgetful = await w.server({ options: { authorize, expose: [note] } });
    const tab = await w.tab(forgetful, released);
    for (const { log } of [tab, forgetful]) expect(log.lines.join()).toMatch(/warn.*add \{ leaves: 'none' \}/);
    expect(forgetful.gateway.leaves).toBe(0);
    tab.to = await w.server({ options: { authorize, expose: [note, { leaves: 'none' }] } });
    await w.run(60_000);
    expect(tab.cluster.self.via).toBe(tab.to.cluster.id);
  });
});
