/** The same seeded program runs with and without the short path, and its applications must observe the same. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, onTestFinished, test } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { snappy } from '../../../src/compressor/snappy.js';
import { type ClusterOptions, defineMessage, defineRequest, RequestError } from '../../../src/index.js';
import { Random } from '../../../src/protocol/random.js';
import { seeded } from '../../support/sim/seeded.js';
import { Application, Server, sleep } from './application.js';
import { run } from './simulate.js';

interface Data {
  readonly n: number;
  readonly how: (typeof HOWS)[number];
  readonly text: string;
}

const HOWS = ['now', 'now', 'now', 'soon', 'late', 'never', 'refuse', 'throw', 'invalid', 'stats', 'nested'] as const;
const SIZES = [0, 0, 0, 100, 100, 900, 3000, 3100, 20_000];
const STEPS = 40;
const COUNTERS =
  /^(messages(Sent|NotSent|Delivered|Invalid|PossiblyLost)|(incomingR|r)equests|streamItems|effects|packets(Fail|Mal))/;

const validate = (value: unknown): { issues: { message: string }[] } | { value: Data } =>
  (value as Data).how === 'invalid' ? { issues: [{ message: 'invalid' }] } : { value: value as Data };
const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
const MESSAGES = [defineMessage<Data>('plain'), defineMessage<Data>(200), defineMessage('checked', schema)];
const REQUESTS = [
  defineRequest<Data, Data>('plain'),
  defineRequest<Data, Data>(200),
  defineRequest<Data, Data>('checked', { request: schema }),
];
/** Senders have no schema, so that invalid data reaches the receiver's. */
const SENT_MESSAGES = MESSAGES.with(2, defineMessage<Data>('checked'));
const SENT_REQUESTS = REQUESTS.with(2, defineRequest<Data, Data>('checked'));
const inner = defineRequest<number, number>('inner');
const unhandled = defineRequest<Data, Data>('unhandled');
const news = defineMessage<number>('news');

const OPTIONS: Partial<ClusterOptions>[] = [
  { limits: { incomingRequestsMax: 6 } },
  { limits: { pendingRequestsMax: 12 }, cipher: aesGcm([new Uint8Array(32)]) },
  { compressor: snappy(), timing: { probeIntervalMs: 3000 } },
];

/**
 * Senders have no common order: after a pause, a process reads its ready sockets in any order.
 * @returns what was observed, in order for each observer, kind and sender, and how many items took the short path.
 */
async function observe(seed: number, hasShortPath: boolean) {
  const app = new Application(seed, { workloads: [], hasShortPath });
  const random = new Random(seed);
  const oneOf = <T>(choices: readonly T[]) => choices[random.uint32() % choices.length] as T;
  const context = new AsyncLocalStorage<string>();
  const seen: Record<string, unknown[]> = {};
  const see = (key: string, value: unknown) => {
    seen[key] ??= [];
    seen[key].push(value);
  };
  const nameOf = (id: string) => app.servers.find(({ cluster }) => cluster.id === id)?.name;
  const senderByContext = new Map<string | undefined, string>();
  let calls = 0;

  async function start(): Promise<Server> {
    const server = new Server(app, 'server');
    const { name } = server;
    app.servers.push(server);
    await server.run(async () => {
      const tracing: ClusterOptions['tracing'] = {
        inject: () => context.getStore(),
        around(call, handler) {
          see(`${name} traces ${call.kind} ${call.name} from ${senderByContext.get(call.context)}`, call.context);
          return handler();
        },
      };
      const options = { ...OPTIONS[seed % OPTIONS.length], requestTimeoutMs: 1500, logger: server.logger, tracing };
      server.started(await app.createMember(server, options));
      const { cluster } = server;
      const heard = (what: string, { n, text }: Data) => see(`${name} ${what}`, [n, text.length, context.getStore()]);
      cluster.on('lost', ({ messages }) => see(`${name} lost`, messages));
      cluster.on(news, ({ data, from }) => see(`${name} news from ${nameOf(from.id)}`, data));
      cluster.handle(inner, ({ data }) => data);
      for (const message of MESSAGES) {
        cluster.on(message, ({ data, from }) => {
          heard(`message with${message.schema ? '' : 'out'} schema from ${nameOf(from.id)}`, data);
          if (data.how === 'stats') cluster.stats();
          if (data.how === 'throw') throw new Error('thrown');
          return data.how === 'nested' && cluster.send(from, news, data.n);
        });
      }
      for (const request of REQUESTS) {
        cluster.handle(request, ({ data, from }) => {
          heard(`request with${request.schema ? '' : 'out'} schema from ${nameOf(from.id)}`, data);
          if (data.how === 'stats') cluster.stats();
          if (data.how === 'refuse') throw new RequestError('NO', 'refused');
          if (data.how === 'throw') throw new Error('thrown');
          if (data.how === 'never') return new Promise<Data>(() => {});
          if (data.how === 'nested') return cluster.request(from, inner, 1).then(() => data);
          if (data.how === 'late') return sleep(400).then(() => data);
          return data.how === 'soon' ? Promise.resolve(data) : data;
        });
      }
    });
    return server;
  }

  /** Draws a call. It is made later, so that its timing does not affect the random numbers. */
  function draw(from: Server, to: Server, how = oneOf(HOWS), isRequest = oneOf([true, false]), size = oneOf(SIZES)) {
    const data: Data = { n: calls++, how, text: 'x'.repeat(size) };
    senderByContext.set(`call ${data.n}`, from.name);
    const [message, request] = [
      oneOf(SENT_MESSAGES),
      oneOf(how === 'soon' ? [...SENT_REQUESTS, unhandled] : SENT_REQUESTS),
    ];
    const ending = how === 'never' ? oneOf(['timeout', 'abort']) : oneOf(['signal', 'nothing']);
    const limitMs = oneOf([40, 40, 300, 1200]);
    const call = () => {
      if (!isRequest) return from.cluster.send(to.cluster.id, message, data);
      const signal = ending === 'abort' ? AbortSignal.timeout(limitMs) : new AbortController().signal;
      const options = ending === 'timeout' ? { timeoutMs: limitMs } : ending === 'nothing' ? {} : { signal };
      return from.cluster.request(to.cluster.id, request, data, { timeoutMs: 5000, ...options });
    };
    return () =>
      context.run(`call ${data.n}`, async () => {
        const startMs = from.nowMs;
        const outcome = await call().then(
          (response) => response && [response.n, response.text.length],
          ({ code }) => (/TIMEOUT|ABORTED/.test(code) ? [code, Math.round((from.nowMs - startMs) / 20)] : code),
        );
        see(`call ${data.n}`, [outcome, context.getStore()]);
      });
  }

  /** Makes calls with pauses between them; `0` is a burst, and `undefined` awaits each call. */
  function play(from: Server, all: (() => Promise<unknown>)[], gapMs: number | undefined): Promise<void> {
    return from.run(async () => {
      const open: Promise<unknown>[] = [];
      for (const call of all) {
        open.push(call());
        if (gapMs !== 0) await (gapMs ? sleep(gapMs) : open.at(-1));
      }
      await Promise.all(open);
    });
  }

  async function step(from: Server, to: Server): Promise<void> {
    const many = (length: number, call: () => () => Promise<unknown>) => Array.from({ length }, call);
    const mixed = () => many(1 + (random.uint32() % 5), () => draw(from, to));
    const kind = oneOf(['mixed', 'mixed', 'mixed', 'cut', 'cut', 'loop', 'fill', 'broadcast', 'pause'] as const);
    if (kind === 'mixed') await play(from, mixed(), oneOf([0, 3, 150, undefined]));
    else if (kind === 'loop') {
      const isRequest = oneOf([true, false]);
      const loop = many(isRequest ? 80 : oneOf([80, 1200]), () => draw(from, to, 'now', isRequest, 10));
      await play(from, loop, loop.length < 100 && !isRequest ? 2 : undefined);
    } else if (kind === 'fill') {
      await play(
        from,
        many(16, () => draw(from, to, 'late', true, 0)),
        5,
      );
    } else if (kind === 'cut') {
      const played = play(
        from,
        many(12, () => draw(from, to, 'now')),
        4,
      );
      await app.sleep(random.unit() * 40);
      for (const socket of [...oneOf([from, to]).sockets]) socket.reset();
      await played;
    } else if (kind === 'pause') {
      const played = play(
        from,
        many(4, () => draw(from, to, 'now', undefined, 100)),
        3,
      );
      to.work(250);
      await played;
    } else {
      const n = calls++;
      await play(from, [() => from.cluster.broadcast(news, n), draw(from, to, 'now')], 0);
    }
    // Handlers that never respond end, and the next step begins with or without an open loan.
    await app.sleep(kind === 'mixed' ? 1600 : oneOf([50, 700]));
  }

  await run(
    app,
    async () => {
      const [first, second, third] = [await start(), await start(), await start()];
      await third.run(() => third.cluster.waitFor({ members: 3 }));
      await app.sleep(3000);
      for (let left = STEPS; left > 0; left--) {
        const from = oneOf(app.servers);
        await step(from, oneOf([first, second, third].filter((one) => one !== from)));
      }
      // A host vanishes, with messages on their way to it. Another member leaves right after its last messages.
      const messages = (from: Server, to: Server) => [1, 2, 3].map(() => draw(from, to, 'now', false, 0));
      await play(first, messages(first, third), 3);
      await app.sleep(1000);
      const counters = (server: Server) => {
        const stats = Object.entries(server.inspect(() => server.cluster.stats()));
        see(`${server.name} counters`, Object.fromEntries(stats.filter(([name]) => COUNTERS.test(name))));
      };
      counters(third);
      third.powerOff();
      await play(first, messages(first, third), 3);
      await play(second, [...messages(second, first), () => second.cluster.leave()], 3);
      await app.sleep(60_000);
      for (const server of [first, second]) counters(server);
    },
    onTestFinished,
  );
  context.disable();
  return { seen, ...app.shortPath };
}

seeded(3)('applications observe the same with the short path', 6, async (seed) => {
  const general = await observe(seed, false);
  const short = await observe(seed, true);
  expect(short.seen).toEqual(general.seen);
  expect(short.seen['server0 lost']).toEqual([3]);
  expect(general).toMatchObject({ sent: 0, received: 0 });
  expect(Math.min(short.sent, short.received)).toBeGreaterThan(100);
});

test('a request times out on time during a loan', async () => {
  const app = new Application(1, { workloads: [] });
  const tookMs: number[] = [];
  const scenario = async () => {
    const [from, to] = [app.addServer(), app.addServer()];
    await app.sleep(5000);
    await to.run(() => to.cluster.handle(inner, () => new Promise<number>(() => {})));
    await from.run(async () => {
      for (let n = 0; n < 8; n++, await sleep(150)) {
        const startMs = from.nowMs;
        await from.cluster.request(to.cluster.id, inner, n, { timeoutMs: 20 }).catch(() => {});
        tookMs.push(from.nowMs - startMs);
      }
    });
  };
  await run(app, scenario, onTestFinished);
  expect(app.shortPath.sent).toBeGreaterThan(4);
  expect(Math.min(...tookMs)).toBeGreaterThanOrEqual(20);
  expect(Math.max(...tookMs)).toBeLessThan(23);
});
