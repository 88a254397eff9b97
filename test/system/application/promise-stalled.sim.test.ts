/** The report of a cut-off server's end, with the real transport and the backoff of TCP. */
import { Application, type Server } from './application.js';
import { crash, partition } from './conditions.js';
import { sample } from './sample.js';
import { run } from './simulate.js';

const DUE_MS = 35_000;

sample('a stalled connection does not delay the gap', 4, (seed) => {
  const app = new Application(seed, { workloads: [] });
  // No seed lists the victim, so only a refusal shows its end, and only the doubt dials it often.
  app.dns = () => app.servers.slice(0, 1);
  return run(app, async () => {
    const [survivor, victim] = [app.addServer(), app.addServer()] as [Server, Server];
    await app.sleep(10_000);
    let gaps = 0;
    await survivor.run(() => survivor.cluster.on('gap', () => gaps++));
    const cutMs = 110_000 + app.random.below(60_000);
    const cut = partition(app, [victim], cutMs);
    await app.sleep(10_000);
    crash(app, victim);
    await cut;
    await app.sleep(DUE_MS);
    if (gaps !== 1) app.fail(`${gaps} gaps within ${DUE_MS} ms after the address began to refuse`);
  });
});
