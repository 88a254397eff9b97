/** Sleeps, wakes, evictions, deploys, expiry and vanishing tabs in a random order. */
import { expect, test } from 'vitest';
import { Random } from '../../src/protocol/random.js';
import { seeded } from '../support/sim/seeded.js';
import { ask, chat, roomWorld } from './world.js';

const SLEEP_MS = 3000;
const TICKET_MS = 200_000;
const STEPS = 150;
const USERS = ['ada', 'ben', 'cy', 'dee'];

async function run(seed: number, faults: readonly ('evict' | 'deploy' | 'vanish')[]) {
  const random = new Random(seed);
  /** How often each request has run. */
  const runs = new Map<unknown, number>();
  const w = roomWorld(({ store }) => ({
    sleepAfterMs: SLEEP_MS,
    authorize: ({ ticket }) => ({ user: ticket, expiresAt: w.clock.epochMs + w.clock.now() + TICKET_MS }),
    setup: ({ cluster }) =>
      cluster.handle(ask, ({ data }) => {
        runs.set(data, (runs.get(data) ?? 0) + 1);
        return store.map('state').set(String(data), true);
      }),
  }));
  const tabs = [];
  for (const user of USERS) tabs.push(await w.tab(user, {}, { delayMs: 1 + random.below(100) }));
  await w.clock.advance(1000);
  /** For each tab, the number of the latest message that was sent before its latest gap. */
  const excused = tabs.map(() => -1);
  let last = 0;
  for (const [at, { room, lists }] of tabs.entries()) {
    room.on('gap', () => (excused[at] = last));
    lists.length = 0;
  }
  const confirmed: { number: number; from: number }[] = [];
  const written: string[] = [];
  const failures: unknown[] = [];
  const failed = (error: unknown) => failures.push(error);
  for (let step = 0; step < STEPS; step++) {
    const from = random.below(tabs.length);
    const { room, client, route } = tabs[from] as (typeof tabs)[number];
    const number = ++last;
    const actions = {
      publish: () => room.publish(chat, number).then(() => confirmed.push({ number, from }), failed),
      request: () => client.request(ask, number).then(() => written.push(String(number)), failed),
      announce: () =>
        w.object.room
          .use(({ channels }) => channels.publish('room', chat, number))
          .then(() => confirmed.push({ number, from: -1 }), failed),
      presence: () => room.setPresence(number),
      evict: () => w.object.evict(),
      deploy: () => w.object.deploy(),
      vanish() {
        route.isCut = true;
        w.clock.schedule(random.below(60_000), () => (route.isCut = false));
      },
    };
    const usual = ['publish', 'request', 'announce', 'presence'] as const;
    const choices = faults.length > 0 && random.below(5) === 0 ? faults : usual;
    void actions[choices[random.below(choices.length)] as keyof typeof actions]();
    // The second pause ends near the start of a sleep, and the last one outlasts a ticket.
    const pauses = [random.below(300), SLEEP_MS + random.below(1200), random.below(20_000)];
    await w.clock.advance(random.below(60) === 0 ? TICKET_MS : (pauses[random.below(3)] as number));
    if (random.below(2) === 0) w.object.hibernate();
  }
  await w.clock.advance(150_000);
  await w.use(() => {});
  await w.sleep();

  expect(w.seen.wakes).toBeGreaterThan(15);
  expect([...runs].filter(([, count]) => count > 1)).toEqual([]);
  const saved = await w.use(({ store }) => new Map(store.map('state').entries()));
  expect(written.filter((key) => !saved.has(key))).toEqual([]);
  for (const [at, { got, state, users }] of tabs.entries()) {
    expect(got.length).toBe(new Set(got).size);
    const missing = confirmed.filter(({ number, from }) => from !== at && !got.includes(number));
    expect(missing.filter(({ number }) => number > (excused[at] as number))).toEqual([]);
    expect([state, users()]).toEqual([saved, USERS.join()]);
  }
  expect(w.object.log.lines.filter((line) => line.startsWith('error'))).toEqual([]);
  return { w, tabs, failures };
}

const simulate = seeded(2);

simulate('clean sleeps cause no gap, failure or flicker', 10, async (seed) => {
  const { w, tabs, failures } = await run(seed, []);
  expect(failures).toEqual([]);
  for (const { events, lists } of tabs) expect([events, new Set(lists)]).toEqual([[], new Set([USERS.join()])]);
  expect(w.seen.events).toEqual(USERS.flatMap((user) => [`connected ${user}`, `subscribed ${user}`]));
});

simulate('gateway events stay balanced when tabs vanish', 10, async (seed) => {
  const { w } = await run(seed, ['vanish']);
  const count = (event: string) => w.seen.events.filter((one) => one === event).length;
  for (const user of USERS) {
    expect(count(`connected ${user}`) - count(`disconnected ${user}`)).toBe(1);
    expect(count(`subscribed ${user}`) - count(`unsubscribed ${user}`)).toBe(1);
  }
});

simulate('each message arrives once, or a gap follows', 10, async (seed) => {
  await run(seed, ['evict', 'deploy', 'vanish']);
});

test('a thousand wakes leave no extra rows', async () => {
  const w = roomWorld(() => ({ sleepAfterMs: 1 }));
  const ada = await w.tab('ada');
  const rows = new Set<number>();
  for (let wake = 0; wake < 1000; wake++) {
    await w.use(({ store }) => Promise.all([store.counter('wakes').increment(), store.map('state').set('wake', wake)]));
    await w.sleep();
    rows.add(w.object.rows.size);
  }
  expect([rows.size, w.seen.wakes, ada.state.get('wake'), ada.events]).toEqual([1, 1000, 999, []]);
  expect(await w.use(({ store }) => store.counter('wakes').value)).toBe(1000);
});
