// Services that call each other by role, with no registry server and no retry loop. Runs in Node, Deno and Bun.
import { setTimeout as sleep } from 'node:timers/promises';
import { defineRequest } from 'isogossip';
import { createGroup } from 'isogossip/group';
import { start } from '../common/member.ts';
import { terminal } from '../common/terminal.ts';

const runtime = 'Deno' in globalThis ? 'Deno' : 'Bun' in globalThis ? 'Bun' : 'Node';
// A cancellable request aborts its handler's signal when the caller gives up. An idempotent one may run again elsewhere.
const thumbnail = defineRequest<{ image: string }, { image: string; by: string }>('thumbnail', {
  cancellable: true,
  idempotent: true,
});
const album = defineRequest<void, void>('album', { cancellable: true });
const poster = defineRequest<void, void>('poster', { cancellable: true });
let isStuck = false;

const cluster = await start({ tags: ['thumbnails'], metadata: { runtime } });
const workers = createGroup(cluster, { tag: 'thumbnails' });
workers.on('entered', ({ member }) => console.log(`${member.metadata.runtime} ${member.id} offers thumbnails`));
workers.on('left', ({ member }) => console.log(`${member.metadata.runtime} ${member.id} is ${member.state}`));

cluster.handle(thumbnail, async ({ data, signal }) => {
  if (isStuck) await sleep(60_000, undefined, { signal });
  return { image: `small-${data.image}`, by: `${runtime} ${cluster.id}` };
});
// Passing the signal on cancels the whole chain.
cluster.handle(album, ({ signal }) => workers.requestAny(poster, undefined, { signal }));
cluster.handle(poster, async ({ signal }) => {
  signal.addEventListener('abort', () => console.log('the poster was cancelled'));
  await sleep(5000, undefined, { signal });
});

/** Gives each worker a second to respond, and waits up to 30 s for one that does. */
const call = (image: string) => workers.requestAny(thumbnail, { image }, { timeoutMs: 1000, waitMs: 30_000 });

const mistyped = createGroup(cluster, { tag: 'thumbnials' });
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
    const [startMs, before] = [performance.now(), totals.sent];
    const due = () => before + ((performance.now() - startMs) * Number(perSecond)) / 1000;
    // Timers run late, so each one sends all calls that are due.
    load = setInterval(() => {
      while (totals.sent + 1 <= due()) void callAndCount();
    }, 10);
  },
  stats: () => console.log(JSON.stringify({ ...totals, retried: workers.stats().askedAgain })),
  calls: () => console.log(JSON.stringify(cluster.callStats())),
  cancel: () => workers.requestAny(album, undefined, { signal: AbortSignal.timeout(500) }),
  typo: () => mistyped.requestAny(thumbnail, { image: 'fox.png' }),
  hang() {
    isStuck = !isStuck;
    console.log(isStuck ? 'new requests hang' : 'new requests are served');
  },
});
