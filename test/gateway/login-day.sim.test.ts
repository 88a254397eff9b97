/** A tab that stays open for a day, with hourly checks of its login and a database outage. `CI=1` runs the whole day. */
import { expect, test, vi } from 'vitest';
import { createChannels } from '../../src/modules/channel/index.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { tries } from '../support/effort.js';
import { chat, HOUR, KINDS, MINUTE, start, ticks, whoAmI } from './login-check-world.js';

const STEP_MS = 20_000;
const STEPS = (tries(24, 4) * HOUR) / STEP_MS;
const range = (length: number) => Array.from({ length }, (_, at) => String(at));

// A whole day computes for minutes, and the soak runs four tests on two cores.
vi.setConfig({ testTimeout: 900_000 });

test.each(KINDS.flatMap((kind) => [[kind, 'cookie'] as const, [kind, 'ticket'] as const]))(
  'a %s with a lasting %s notices nothing in a day',
  async (kind, credential) => {
    const options = credential === 'cookie' ? { headers: { cookie: 'session=s1' } } : { ticket: 's1' };
    const { net, server, db, events, open, settle } = await start(kind, {}, options);
    const sleep = (ms: number) => new Promise<void>((done) => server.shell.options.clock.schedule(ms, done));
    db.login = async ({ cookie, ticket }) => {
      await sleep(150);
      return (cookie('session') ?? ticket) === 's1' ? { user: 'ada', session: 'admin' } : 'please log in';
    };
    createStreams(server).handle(ticks, async function* () {
      for (let count = 0; count < 30; count++) yield await sleep(STEP_MS / 20).then(() => count);
    });
    const { browser, heard, states, streams } = await open();
    const results: Promise<unknown>[] = [];
    const read = async () => (await Array.fromAsync(await streams().open(ticks, undefined))).length;
    for (let step = 0; step < STEPS; step++) {
      const hour = (step * STEP_MS) / HOUR;
      db.down = hour > 1.2 && hour < 2.7 ? ['authorize', 'authorizeChannel', 'sharedState'] : [];
      results.push(browser.request(whoAmI).catch(String), read().catch(String));
      await settle(createChannels(server).publish('room', chat, String(step)), STEP_MS);
    }
    await net.advance(MINUTE);
    expect(new Set(await Promise.all(results))).toEqual(new Set(['admin', 30]));
    expect([events, states]).toEqual([[], ['admin']]);
    expect(heard).toEqual(range(STEPS));
    expect(db.calls.filter((name) => name === 'sharedState').length).toBeGreaterThanOrEqual(tries(24, 4) - 2);
  },
);

test.each(KINDS)('a %s with one-minute tickets gets no gap in a day', async (kind) => {
  const { net, server, db, events, open, settle } = await start(kind, {}, { ticket: () => String(now() + MINUTE) });
  const now = () => server.shell.options.clock.now();
  db.login = ({ ticket }) => (Number(ticket) > now() ? { user: 'ada' } : 'the ticket has expired');
  const { heard } = await open();
  for (let step = 0; step < STEPS; step++) {
    const hour = (step * STEP_MS) / HOUR;
    db.down = hour > 1.2 && hour < 2.7 ? ['authorize', 'authorizeChannel', 'sharedState'] : [];
    await settle(createChannels(server).publish('room', chat, String(step)), STEP_MS);
  }
  await net.advance(MINUTE);
  expect(events.filter((name) => name === 'connected').length).toBeGreaterThanOrEqual(tries(24, 4) - 2);
  expect(events).not.toContain('gap');
  expect(heard).toEqual(range(STEPS));
});
