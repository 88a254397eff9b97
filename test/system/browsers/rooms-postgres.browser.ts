/** The guide on rooms with real Postgres, three servers and tabs in Chromium, which must equal the table after each fault. */
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { setTimeout } from 'node:timers/promises';
import pg from 'pg';
import { expect, onTestFinished, test } from 'vitest';
import { install } from '../../../tools/runtimes/apt.mjs';
import { postgresPrograms, startPostgres } from '../../support/io/databases.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll } from '../../support/io/program.js';
import { FILES, saveCards, shows, until, visit } from './cards.js';
import { browsers } from './site.js';

process.env.PATH += `:${postgresPrograms()}`;
if (!install({ initdb: 'postgresql' })) throw new Error('this test needs Postgres');

/** A load balancer, which sends each connection to the port that `choose` returns. @returns its own port. */
async function balance(choose: () => number): Promise<number> {
  const balancer = createServer((socket) => pipeline(socket, connect(choose(), '127.0.0.1'), socket, () => {}));
  onTestFinished(() => void balancer.close());
  await once(balancer.listen(0, '127.0.0.1'), 'listening');
  return (balancer.address() as AddressInfo).port;
}

test('tabs equal the table after edits, crashes and a deploy', { timeout: 180_000 }, async () => {
  const [postgres, browser] = await Promise.all([startPostgres(), browsers.chromium()]);
  const env = { DATABASE_URL: postgres.url, ISOGOSSIP_BACKEND: postgres.url, ISOGOSSIP_KEY: '5a'.repeat(32) };
  const { folder, bundle, logIn, serve } = await saveCards('postgres', env);
  onTestFinished(async () => {
    await Promise.all([browser.close(), endAll()]);
    await Promise.all([postgres.close(), rm(folder, { recursive: true, force: true })]);
  });
  await postgres.sql(FILES.find(({ file }) => file === 'cards.sql')?.code ?? '');
  async function start() {
    const port = await freePort();
    return { port, program: await serve(port) };
  }
  await bundle('cards-page.ts');
  const [first, second] = await Promise.all([start(), start()]);
  await bundle('cards-react.tsx');
  const servers = [first, second, await start()];

  // Each tab prefers another server. The last one has the page in React.
  async function open(name: string, at: number) {
    const port = await balance(() => servers[at % servers.length]?.port ?? 0);
    return visit(browser, port, await logIn('acme', name));
  }
  const tabs = await Promise.all([open('ada', 0), open('ben', 1), open('cyd', 2)]);
  const [ada] = tabs;
  const click = (tab: typeof ada, button: string) => tab.getByText(button).first().dispatchEvent('click');
  /** Every tab adds a card, and toggles the same one. */
  const edit = () =>
    Promise.all(
      tabs.flatMap((tab) => [click(tab, 'Add a card'), tab.locator('li button').first().dispatchEvent('click')]),
    );
  // Distinct titles, or a tab could show one card's state for another.
  await postgres.sql(`CREATE SEQUENCE numbers START 100;
    CREATE FUNCTION number() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.title = NEW.title || nextval('numbers'); RETURN NEW; END $$;
    CREATE TRIGGER number BEFORE INSERT ON cards FOR EACH ROW EXECUTE FUNCTION number()`);
  const table = async () =>
    (await postgres.sql('SELECT title, done FROM cards ORDER BY title')).map(
      ({ title, done }) => `${title} ${done ? 'Reopen' : 'Finish'}`,
    );
  const converged = (count: number) =>
    until(async () => {
      const rows = await table();
      expect(rows).toHaveLength(count);
      for (const tab of tabs) expect(await tab.locator('p, li').allTextContents()).toEqual(['connected', ...rows]);
    });

  for (let round = 0; round < 5; round++) await edit();
  await converged(15);
  expect(tabs.flatMap(({ problems }) => problems)).toEqual([]);

  // Ada's insert waits for a lock until her server is stopped. So it commits, and that server never calls `refresh`.
  const blocker = new pg.Client(postgres.url);
  await blocker.connect();
  await blocker.query('BEGIN; LOCK cards IN SHARE MODE');
  await click(ada, 'Add a card');
  await until(async () =>
    expect(await postgres.sql("SELECT FROM pg_locks WHERE relation = 'cards'::regclass AND NOT granted")).toHaveLength(
      1,
    ),
  );
  first.program.kill('SIGSTOP');
  await blocker.end();
  await until(async () => expect(await table()).toHaveLength(16));
  first.program.kill('SIGKILL');
  // Ada's return would make a server load. So the others must first find the row by themselves.
  for (const tab of tabs.slice(1)) await shows(tab, 'li', ...(await table()));
  servers[0] = await start();
  await converged(16);
  // Her request got no response.
  expect(ada.problems.splice(0)).toHaveLength(1);

  // While the database is down, an edit fails, and the rows stay.
  await postgres.stop();
  await click(ada, 'Add a card');
  await until(() => expect(ada.problems).toHaveLength(1));
  ada.problems.length = 0;
  for (const tab of tabs) expect(await tab.locator('li').count()).toBe(16);
  await postgres.start();
  await edit();
  await converged(19);

  // The tabs keep editing while each server is replaced.
  let count = 19;
  const successors = await Promise.all(servers.map(start));
  for (const [at, successor] of successors.entries()) {
    const old = servers[at] as typeof successor;
    servers[at] = successor;
    let hasEnded = false;
    old.program.kill('SIGTERM');
    void old.program.ended.then(() => (hasEnded = true));
    for (; !hasEnded; count += tabs.length) await Promise.all([edit(), setTimeout(500)]);
    expect(await old.program.ended, old.program.printed).toBe(0);
  }
  await converged(count);
  expect(tabs.flatMap(({ problems }) => problems)).toEqual([]);
});
