/** Runs the rooms of the Cloudflare page and of `examples/edge` in workerd, and compiles them with Cloudflare's types. */
import { cp, mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { defineMessage, defineRequest } from '../../../src/messages/message.js';
import { install } from '../../../tools/packages.mjs';
import { blocksOf, ROOT, textOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { ts } from '../../support/typescript.js';
import { after, startWorkerd } from './members-hosts.js';

vi.setConfig({ testTimeout: 90_000 });

/** Below the package, so that its name resolves. */
const FOLDER = `${ROOT}dist.members/cloudflare/`;
const SECRETS = { TICKET_SECRET: 's'.repeat(32), TEAM_PASSWORD: 'a password' };
/** workerd drops an idle object after 10 s. */
const HIBERNATION_MS = 11_000;
const WAIT = { timeout: 30_000, interval: 50 };

const blocks = blocksOf('docs/integrations/cloudflare.md');
const chat = defineMessage<string>('chat');
const notice = defineMessage<string>('notice');
const setTopic = defineRequest<string, void>('setTopic');
const addCard = defineRequest<{ title: string }, void>('card.add');

/** What the page assumes, with the bindings as `wrangler types` writes them. */
const GIVEN = `
  declare namespace Cloudflare {
    interface Env { TICKET_SECRET: string; TEAM_PASSWORD: string; ROOM: DurableObjectNamespace<import('./worker.ts').Room> }
  }
  interface Env extends Cloudflare.Env {}
  declare var authorize: import('isogossip/gateway').Authorize;`;

/** Replaces the page's `defineRoom`. Its rooms sleep sooner, and count their events outside the object. */
const WATCHED = `
  import * as real from '../../dist/cloudflare/index.js';
  const all = {};
  export const countsOf = (name) => (all[name] ??= { objects: 0, wakes: 0, sleeps: 0, logins: 0 });
  export const defineRoom = (given) => class extends real.defineRoom((parts) => {
    const options = typeof given === 'function' ? given(parts) : given;
    const counts = countsOf(parts.ctx.id.name);
    counts.wakes++;
    parts.cluster.closed.addEventListener('abort', () => counts.sleeps++);
    async function authorize(request) {
      const result = await options.authorize(request);
      if (result.user) counts.logins++;
      return result;
    }
    return { ...options, sleepAfterMs: 500, authorize };
  }) {
    constructor(ctx, env) { super(ctx, env); countsOf(ctx.id.name).objects++; }
    hasSavedEnd() { return this.ctx.storage.kv.get('isogossip/end') !== undefined; }
    async saveAndCrash(topic) {
      await this.use(async ({ store }) => { await store.map('state').set('topic', topic); this.ctx.abort(); });
    }
  };`;

/** Adds `/BINDING/NAME` for sockets, `/BINDING/NAME/METHOD` for RPC, and `/counts/NAME` to the example's routes. */
const MAIN = `
  import { countsOf } from './watched.js';
  import worker from './worker.ts';
  export { Room } from './worker.ts';
  export { Board } from './board.ts';
  export { Auction } from './Workers-alarms-and-timers.ts';
  export default {
    async fetch(request, env) {
      const [, binding, name, method] = new URL(request.url).pathname.split('/');
      if (binding === 'rooms') return worker.fetch(request, env);
      if (binding === 'counts') return Response.json(countsOf(name));
      const object = env[binding].getByName(name);
      return method ? Response.json((await object[method](await request.json()).catch(String)) ?? null) : object.fetch(request);
    },
  };`;

let host: string;
let workerd: Awaited<ReturnType<typeof startWorkerd>>;
const sources = ['login.ts', 'given.d.ts'];

beforeAll(async () => {
  await rm(FOLDER, { recursive: true, force: true });
  await mkdir(`${FOLDER}node_modules`, { recursive: true });
  for (const [name, tools] of Object.entries({ jose: 'workerd', zod: 'schemas' }))
    await symlink(join(await install(tools), name), `${FOLDER}node_modules/${name}`, 'junction');
  await cp(`${ROOT}examples/edge/login.ts`, `${FOLDER}login.ts`);
  for (const { language, section, code, file } of blocks) {
    if (language !== 'ts' && language !== 'js') continue;
    sources.push(file ?? `${section.replace(/\W+/g, '-')}.${language}`);
    await writeFile(FOLDER + sources.at(-1), code);
  }
  for (const [name, code] of Object.entries({ 'given.d.ts': GIVEN, 'watched.js': WATCHED, 'main.js': MAIN }))
    await writeFile(FOLDER + name, code);

  const port = await freePort();
  host = `127.0.0.1:${port}`;
  const source = {
    entryPoints: [`${FOLDER}main.js`],
    alias: { 'isogossip/cloudflare': `${FOLDER}watched.js` },
    banner: { js: 'globalThis.authorize = ({ ticket }) => ({ user: ticket });' },
  };
  workerd = await startWorkerd(source, SECRETS, port, { ROOM: 'Room', BOARD: 'Board', AUCTION: 'Auction' });
}, 120_000);
afterAll(() => workerd?.dispose());

const post = (path: string, body: unknown) =>
  fetch(`http://${host}${path}`, { method: 'POST', body: JSON.stringify(body) });
const call = async (path: string, argument: unknown) => (await post(path, argument)).json();
const countsOf = (name: string): Promise<Record<'objects' | 'wakes' | 'sleeps' | 'logins', number>> =>
  call(`/counts/${name}`, null);

async function ticketFor(room: string, name: string): Promise<string> {
  return (await post(`/rooms/${room}/ticket`, { name, password: SECRETS.TEAM_PASSWORD })).text();
}

/** Waits until a room sleeps. @returns its counts. */
function asleep(name: string) {
  return vi.waitFor(async () => {
    const counts = await countsOf(name);
    expect(counts.sleeps).toBe(counts.wakes);
    return counts;
  }, WAIT);
}

function open(path: string, ticket: string | (() => Promise<string>)) {
  const client = connect({ gateways: `ws://${host}${path}`, ticket, logger: {} });
  after(() => client.close());
  return client;
}

/** Subscribes, and records what a page would show. */
async function follow(client: ReturnType<typeof open>, channel: string, presence?: object) {
  const room = await client.subscribe(channel, presence && { presence });
  const users = () => [...room.users().keys()].toSorted().join();
  const shown = { texts: [] as string[], state: {}, troubles: [] as string[], lists: new Set<string>() };
  for (const type of [chat, notice]) room.on(type, ({ data }) => shown.texts.push(data));
  if (channel !== 'auction')
    room.on('state', (state) => void Object.assign(shown, { state: Object.fromEntries(state) }));
  if (presence) room.on('presence', () => shown.lists.add(users()));
  room.on('gap', () => shown.troubles.push('gap'));
  client.on('status', ({ status }) => shown.troubles.push(status));
  return Object.assign(shown, { client, room, users });
}

function enter(room: string, user: string) {
  const client = open(`/rooms/${room}`, () => ticketFor(room, user));
  return follow(client, 'room', { typing: false });
}

/** Two tabs that see each other. */
async function pair(room: string) {
  const tabs = await Promise.all([enter(room, 'ada'), enter(room, 'ben')]);
  await vi.waitFor(() => expect(tabs.map((tab) => tab.users())).toEqual(['ada,ben', 'ada,ben']), WAIT);
  for (const tab of tabs) tab.lists.clear();
  return tabs;
}

test("the page quotes the example's room of 20 lines", () => {
  const quoted = (name: string) => blocks.find(({ file }) => file === name)?.code ?? '';
  for (const name of ['messages.ts', 'room.ts', 'worker.ts'])
    expect(quoted(name)).toBe(textOf(`examples/edge/${name}`));
  expect(quoted('room.ts').trim().split('\n').length).toBeLessThanOrEqual(20);
  const secrets = { required: expect.arrayContaining(['TICKET_SECRET']) };
  const settings = { ...JSON.parse(quoted('wrangler.jsonc')), secrets };
  expect(JSON.parse(textOf('examples/edge/wrangler.jsonc'))).toMatchObject(settings);
});

test("the page and the example compile with Cloudflare's types", async () => {
  const { config } = ts.readConfigFile(`${ROOT}examples/edge/tsconfig.json`, ts.sys.readFile);
  const { options } = ts.convertCompilerOptionsFromJson({ ...config.compilerOptions, allowJs: true }, FOLDER);
  const types = join(await install('workerd'), '@cloudflare/workers-types/index.d.ts');
  const program = ts.createProgram([types, ...sources.map((name) => FOLDER + name)], options);
  expect(ts.formatDiagnostics(ts.getPreEmitDiagnostics(program), ts.createCompilerHost(options))).toBe('');
});

test('rooms hibernate, and their tabs notice no wake', async () => {
  const [ada, ben] = await pair('quiet');
  const bidder = await follow(open('/AUCTION/auction', 'cy'), 'auction');
  await ada.room.publish(chat, 'before');
  await ada.client.request(setTopic, 'Plans');
  const [room, auction] = [await asleep('quiet'), await asleep('auction')];
  await sleep(HIBERNATION_MS);

  await Promise.all([ada.room.publish(chat, 'after'), call('/AUCTION/auction/endAt', Date.now())]);
  await ben.client.request(setTopic, 'Ideas');
  await vi.waitFor(() => {
    expect([ben.texts, bidder.texts]).toEqual([['before', 'after'], ['sold']]);
    expect([ada.state, ben.state]).toEqual([{ topic: 'Ideas' }, { topic: 'Ideas' }]);
  }, WAIT);
  // workerd has dropped both objects, so no timer was left.
  expect((await asleep('quiet')).objects).toBeGreaterThan(room.objects);
  expect((await asleep('auction')).objects).toBeGreaterThan(auction.objects);
  expect([ada.troubles, ben.troubles, bidder.troubles]).toEqual([[], [], []]);
  expect([...ada.lists, ...ben.lists].filter((list) => list !== 'ada,ben')).toEqual([]);
});

test('presence follows tabs that come and go during sleeps', async () => {
  const [ada, ben] = await pair('presence');
  await asleep('presence');
  const cy = await enter('presence', 'cy');
  await vi.waitFor(() => expect([ada.users(), cy.users()]).toEqual(['ada,ben,cy', 'ada,ben,cy']), WAIT);
  expect([...cy.lists].filter((list) => !list.startsWith('ada,ben'))).toEqual([]);
  await asleep('presence');
  cy.room.setPresence({ typing: true });
  await vi.waitFor(() => expect(ada.room.users().get('cy')).toEqual([{ typing: true }]), WAIT);
  await asleep('presence');
  await ben.client.close();
  await vi.waitFor(() => expect([ada.users(), cy.users()]).toEqual(['ada,cy', 'ada,cy']), WAIT);
  expect([ada.troubles, cy.troubles]).toEqual([[], []]);
});

test('a refused visitor gets nothing, and moves no tab', async () => {
  const [ada] = await pair('private');
  expect((await post('/rooms/private/ticket', { name: 'eve', password: 'wrong' })).status).toBe(401);
  const before = await asleep('private');
  for (const ticket of ['', 'no token', await ticketFor('another', 'eve')]) {
    const visitor = open('/rooms/private', ticket);
    await expect(visitor.subscribe('room')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
    await visitor.close();
  }
  expect((await asleep('private')).logins).toBe(before.logins);
  expect([ada.troubles, ada.users()]).toEqual([[], 'ada,ben']);
  await expect(ada.client.subscribe('other')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  await expect(ada.client.request(setTopic, 'x'.repeat(101))).rejects.toMatchObject({ code: 'ERR_INVALID_DATA' });
});

test("a sleeping board's tabs follow its SQLite table", async () => {
  const ada = await follow(open('/BOARD/board', 'ada'), 'cards');
  // Shorter than the 30 s between polls.
  const shows = (...titles: string[]) =>
    vi.waitFor(() => expect(Object.values(ada.state)).toEqual(titles.map((title) => ({ title }))), { timeout: 20_000 });
  await ada.client.request(addCard, { title: 'from a tab' });
  await shows('from a tab');
  const { wakes } = await asleep('board');
  await call('/BOARD/board/add', 'asleep');
  await shows('from a tab', 'asleep');
  // A wake loads the rows anyway, so only this write depends on `refresh`.
  await call('/BOARD/board/add', 'awake');
  await shows('from a tab', 'asleep', 'awake');
  expect((await asleep('board')).wakes).toBeGreaterThan(wakes);
  expect(ada.troubles).toEqual([]);
});

test('an awaited write survives an eviction, with one gap', async () => {
  const ada = await enter('evicted', 'ada');
  expect(await call('/ROOM/evicted/saveAndCrash', 'Plans')).toMatch(/abort/);
  const ben = await enter('evicted', 'ben');
  await vi.waitFor(() => expect([ben.state, ada.users()]).toEqual([{ topic: 'Plans' }, 'ada,ben']), WAIT);
  await vi.waitFor(() => expect(ada.troubles.filter((one) => one === 'gap')).toHaveLength(1), WAIT);
});

test('a confirmed request survives a restart of workerd', async () => {
  const ada = await enter('restarted', 'ada');
  await ada.client.request(setTopic, 'Plans');
  await workerd.restart();
  const ben = await enter('restarted', 'ben');
  await vi.waitFor(() => expect([ben.state, ada.users()]).toEqual([{ topic: 'Plans' }, 'ada,ben']), WAIT);
  expect(ada.troubles).toContain('reconnecting');
});

test('a restart during a sleep causes no gap', async () => {
  const [ada, ben] = await pair('deployed');
  await ada.room.publish(chat, 'before');
  await asleep('deployed');
  await vi.waitFor(async () => expect(await call('/ROOM/deployed/hasSavedEnd', null)).toBe(true), WAIT);
  await workerd.restart();
  await vi.waitFor(() => expect([ada.troubles.at(-1), ben.troubles.at(-1)]).toEqual(['connected', 'connected']), WAIT);
  await ada.room.publish(chat, 'after');
  await vi.waitFor(() => expect(ben.texts).toEqual(['before', 'after']), WAIT);
  expect([...ada.troubles, ...ben.troubles]).not.toContain('gap');
});
