/** Workers are replaced and killed under traffic, in real processes. `ROUNDS=10` repeats each ten times. */
import { afterEach, expect, test } from 'vitest';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { BUN, bundleForProcess, DENO } from './members-hosts.js';

afterEach(endAll);

const ROUNDS = Number(process.env.ROUNDS ?? 2);
const RUNTIMES = Object.entries({ Node: [process.execPath], Bun: BUN, Deno: DENO });
const file = await bundleForProcess('calls-program');

test.each(RUNTIMES)(
  'on %s, deploys fail no call, and kills run none twice',
  { timeout: ROUNDS * 30_000 },
  async (_, [command = '', ...flags]) => {
    const seed = `127.0.0.1:${await freePort()}`;
    const caller = new Program(command, [...flags, file, 'caller', seed]);
    await caller.prints(/ready/);
    const all: Program[] = [];
    const startWorker = () =>
      all[all.push(new Program(command, [...flags, file, 'worker', '127.0.0.1:0', seed])) - 1] as Program;
    const runs = () => all.flatMap(({ printed }) => printed.match(/^ran \d+$/gm) ?? []);
    const workers = [startWorker(), startWorker()];
    await Promise.all(workers.map((one) => one.prints(/ready/)));
    const replace = async (signal: NodeJS.Signals, count: number): Promise<{ sent: number; failures: string[] }> => {
      caller.type('start');
      for (let left = count; left > 0; left--) {
        const [old, next] = [workers.shift() as Program, startWorker()];
        workers.push(next);
        await next.prints(/(ran \d+\n){20}/);
        old.kill(signal);
        expect(await old.ended).toBe(signal === 'SIGTERM' ? 0 : signal);
      }
      return JSON.parse(await caller.answers('stop', /^\{.*\}$/m));
    };

    const { sent, failures } = await replace('SIGTERM', ROUNDS * workers.length);
    expect(failures).toEqual([]);
    await expect.poll(() => runs().length).toBe(sent);

    const killed = await replace('SIGKILL', ROUNDS);
    await endAll();
    expect(new Set(runs()).size).toBe(runs().length);
    expect(runs().length).toBeGreaterThanOrEqual(killed.sent - killed.failures.length);
    for (const message of killed.failures) expect(message).toMatch(/may have run.*idempotent: true/);
    // Only the calls in flight fail, and not those that follow until the worker is declared dead.
    expect(killed.failures.length).toBeLessThan((killed.sent - sent) / 10);
  },
);
