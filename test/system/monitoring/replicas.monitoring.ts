/** Runs the page's server as two replicas on Postgres, with the real SDKs. The tests share them, and run in order. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { clientStreams, connect } from 'isogossip/client';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { type Postgres, startPostgres } from '../../support/io/databases.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { startCollector } from './collector.js';
import { FOLDER, recipe } from './recipes.js';
import * as shop from './shop.mjs';

const IMPORT_SHOP = `import * as shop from '${new URL('shop.mjs', import.meta.url)}';`;
const KEY = randomBytes(32).toString('hex');
const collector = await startCollector();
const { spans, errors } = collector;
let postgres: Postgres;
let first: Awaited<ReturnType<typeof startReplica>>;
let second: typeof first;

const eventually = <T>(check: () => T | Promise<T>) => vi.waitFor(check, { timeout: 30_000, interval: 100 });

function start(name: string, code: string, more: Record<string, string> = {}): Program {
  writeFileSync(`${FOLDER}${name}.mjs`, IMPORT_SHOP + code);
  const env = { ...collector.env, OTEL_SERVICE_NAME: name, ...more };
  return new Program(process.execPath, ['--import', './otel.mjs', `${name}.mjs`], env, FOLDER);
}

async function startReplica(name: string) {
  const [port, metricsPort] = [await freePort(), await freePort()];
  const code = recipe('app.mjs').replace('// your other options', '...shop.options').replace('3000', String(port));
  const program = start(name, `${code}await shop.serve(server);`, {
    HOST: '127.0.0.1',
    METRICS_PORT: String(metricsPort),
    ISOGOSSIP_KEY: KEY,
    ISOGOSSIP_BACKEND: postgres.url,
  });
  await eventually(() => expect(program.printed).toContain('serving as'));
  const scrape = async () => (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
  return {
    program,
    id: await program.prints(/serving as (.+)\n/),
    gateway: `ws://127.0.0.1:${port}/gossip`,
    scrape,
    metric: async (metric: string) => Number(new RegExp(`^isogossip_${metric} (.+)`, 'm').exec(await scrape())?.[1]),
    logged: (message: string) =>
      (program.printed.match(/^\{.*\}$/gm) ?? [])
        .map((line) => JSON.parse(line))
        .filter(({ msg }) => msg.endsWith(message)),
  };
}

function visit(user: string) {
  const client = connect({ gateways: first.gateway, ticket: user });
  onTestFinished(() => client.close());
  return client;
}

const span = (service: string, name: string, user?: string) =>
  eventually(
    () =>
      spans.find((one) => one.service === service && one.name.startsWith(name) && one.user === user) ??
      expect.unreachable(`${service} has no span "${name}" among ${[...new Set(spans.map((one) => one.name))]}`),
  );

beforeAll(async () => {
  postgres = await startPostgres();
  [first, second] = await Promise.all([startReplica('first'), startReplica('second')]);
});

afterAll(async () => {
  await endAll();
  await postgres?.close();
  collector.close();
});

test('replicas start and poll Postgres without any span', async () => {
  const calls = await first.metric('backend_calls_total');
  await sleep(3000);
  expect(spans.map(({ name }) => name)).toEqual([]);
  expect(await first.metric('backend_calls_total')).toBeGreaterThan(calls);
});

test('one trace covers a request, another replica and a publish', async () => {
  start(
    'browser',
    `${recipe('page.mjs').replace("'/gossip'", `'${first.gateway}'`)}
    import { trace } from '@opentelemetry/api';
    await trace.getTracer('page').startActiveSpan('click', (span) => client.request(shop.order, 1).then(() => span.end()));`,
  );
  const click = await span('browser', 'click');
  const order = await span('first', 'request order', 'visitor');
  expect(order.links).toMatchObject([{ traceId: click.traceId, spanId: click.spanId }]);
  expect(order.traceId).not.toBe(click.traceId);
  expect(order.parentSpanId).toBeUndefined();

  const reserve = await span('second', 'request reserve');
  expect(reserve).toMatchObject({ traceId: order.traceId, parentSpanId: order.spanId });
  const child = { traceId: order.traceId, parentSpanId: reserve.spanId };
  expect(await span('second', 'pg.query')).toMatchObject(child);
  expect(await span('first', 'channel reserved')).toMatchObject(child);
  expect(await span('second', 'channel reserved')).toMatchObject(child);
  // The relay's queries are not among them.
  expect(spans.filter(({ name }) => name.startsWith('pg.query'))).toHaveLength(1);
});

test('Sentry gets each unexpected exception with the right user', async () => {
  const eve = visit('eve');
  await expect(eve.request(shop.refused, 1)).rejects.toMatchObject({ code: 'sold-out' });
  for await (const _ of await clientStreams(eve).open(shop.endless, 1)) break;

  const users = ['ada', 'ben', 'cyd'];
  const calls = users.flatMap((user) => {
    const client = visit(user);
    return [
      client.request(shop.broken, user),
      clientStreams(client)
        .open(shop.report, user)
        .then((chunks) => chunks.pipeTo(new WritableStream())),
      client.subscribe('notes').then((room) => room.publish(shop.note, user)),
    ];
  });
  await Promise.all(calls.map((call) => expect(call).rejects.toThrow()));
  const expected = users.flatMap((user) => [
    { handler: 'request broken', user, message: `request of ${user}` },
    { handler: 'stream report', user, message: `stream of ${user}` },
    { handler: 'gateway onPublish', user, message: `note of ${user}` },
  ]);
  await eventually(() => expect(errors).toEqual(expect.arrayContaining(expected)));
  expect(errors).toHaveLength(expected.length);
  expect(await first.metric('handlers_failed_total')).toBe(expected.length);

  await eve.request(shop.startJob, 1);
  const job = { handler: expect.stringMatching(/^cron .*bill$/), user: undefined, message: 'job' };
  await eventually(() => expect(errors.at(-1)).toEqual(job));
});

test.each([
  ['request broken', 'request of ada'],
  ['stream report', 'stream of ada'],
  ['gateway onPublish', 'note of ada'],
])('pino logs the exception of %s with its trace', async (name, message) => {
  const { traceId, status } = await span('first', name, 'ada');
  expect(status.code).toBe(2);
  expect(first.logged('failed').find(({ error }) => error === message)).toMatchObject({
    level: 50,
    trace_id: traceId,
    err: { message, stack: expect.stringContaining('shop.mjs') },
  });
  expect(first.program.printed).not.toMatch(/top-secret|tracing\.around/);
});

test('a replica exports every metric that the alerts name', async () => {
  const exported = (await first.scrape()).match(/^\w+(?= [\d.]+$)/gm);
  const named = recipe('alerts.yml').match(/isogossip_\w+/g);
  expect(named?.filter((name) => !exported?.includes(name))).toEqual([]);
});

test('metrics have their type, and scrapes do not add up', async () => {
  for (const _ of [1, 2]) {
    const text = await first.scrape();
    expect(text).toContain('# TYPE isogossip_members_alive gauge\nisogossip_members_alive 2\n');
    expect(text).toContain('# TYPE isogossip_streams_started_total counter\nisogossip_streams_started_total 4\n');
  }
});

test('metrics count calls and failures, with escaped names', async () => {
  const client = visit('ada');
  for (const _ of [1, 2]) expect(await client.request(shop.restock, 1)).toBe('ERR_NO_HANDLER');
  for (const _ of [1, 2]) {
    const text = await first.scrape();
    expect(text.match(/^isogossip_calls_(failed_)?total.*/gm)?.sort()).toEqual([
      String.raw`isogossip_calls_failed_total{request="say \"hi\" \\\nnow",code="ERR_NO_HANDLER"} 2`,
      'isogossip_calls_total{request="reserve"} 1',
      String.raw`isogossip_calls_total{request="say \"hi\" \\\nnow"} 2`,
    ]);
  }
});

test('logs and metrics show a crash of a replica', async () => {
  expect(first.logged('member joined')).toMatchObject([{ level: 30, id: second.id }]);
  expect(await first.metric('channels_hubs')).toBe(2);
  second.program.kill();
  await eventually(async () => {
    expect(first.logged('member died')).toMatchObject([{ id: second.id, reason: expect.any(String) }]);
    expect(await first.metric('deaths_declared_total')).toBe(1);
    expect(await first.metric('channels_hubs')).toBe(1);
  });
});

test('an outage shows in metrics, and makes no spans', async () => {
  expect(await first.metric('backend_down')).toBe(0);
  await postgres.stop();
  await eventually(async () => expect(await first.metric('backend_down')).toBe(1));
  await postgres.start();
  await eventually(async () => expect(await first.metric('backend_down')).toBe(0));
  expect(spans.filter(({ service, name }) => service === 'first' && name.startsWith('pg'))).toEqual([]);
});
