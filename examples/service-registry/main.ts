// Services that call each other by role, with no registry server and no retry loop. Runs in Node, Deno and Bun.
import { defineRequest } from 'isogossip';
import { createGroup } from 'isogossip/group';
import { start } from '../common/member.ts';
import { terminal } from '../common/terminal.ts';

const runtime = 'Deno' in globalThis ? 'Deno' : 'Bun' in globalThis ? 'Bun' : 'Node';
const thumbnail = defineRequest<{ image: string }, { image: string; by: string }>(130);
let isStuck = false;

const cluster = await start({ tags: ['thumbnails'], metadata: { runtime } });
cluster.handle(thumbnail, async ({ data }) => {
  if (isStuck) await new Promise(() => {});
  return { image: `small-${data.image}`, by: `${runtime} ${cluster.id}` };
});

const workers = createGroup(cluster, { tag: 'thumbnails' });
workers.on('entered', ({ member }) => console.log(`${member.metadata.runtime} ${member.id} offers thumbnails`));
workers.on('left', ({ member }) => console.log(`${member.metadata.runtime} ${member.id} is ${member.state}`));

/** Gives each worker a second to respond, and waits up to 30 s for one that does. */
const call = (image: string) => workers.requestAny(thumbnail, { image }, { timeoutMs: 1000, waitMs: 30_000 });

const totals = { sent: 0, pending: 0, failed: 0, responses: {} as Record<string, number> };
let load: ReturnType<typeof setInterval> | undefined;
cluster.closed.addEventListener('abort', () => clearInterval(load));

async function callAndCount(): Promise<void> {
  totals.sent++;
  totals.pending++;
  try {
    const { by } = await call('fox.png');
    totals.responses[by] = (totals.responses[by] ?? 0) + 1;
  } catch {
    totals.failed++;
  } finally {
    totals.pending--;
  }
}

terminal(cluster, {
  async call([name = 'fox.png']) {
    const { image, by } = await call(name);
    console.log(`${image} by ${by}`);
  },
  load([perSecond = '100']) {
    clearInterval(load);
    if (Number(perSecond) > 0) load = setInterval(callAndCount, 1000 / Number(perSecond));
  },
  stats: () => console.log(JSON.stringify({ ...totals, retried: workers.stats().askedAgain })),
  hang() {
    isStuck = !isStuck;
    console.log(isStuck ? 'new requests hang' : 'new requests are served');
  },
});
