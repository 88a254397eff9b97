/**
 * Two replicas that can reach only their database, through crashes and outages. They have the default session times,
 * and only ISOGOSSIP_BACKEND and ISOGOSSIP_KEY. Each has one visitor, whose connections come in from another host.
 */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { describe } from 'vitest';
import {
  commandOf,
  expectOneAtATime,
  KEY,
  onLines,
  REPLICA,
  RUNTIMES,
  VISITOR,
  Visitor,
  workOf,
} from '../../support/chat/chat.js';
import { SECRET, startPostgres, startRedis } from '../../support/io/databases.js';
import { test } from './field.js';
import { forwardPort } from './forward.js';
import { type Fault, type Host, kill } from './network.js';

const PORT = 8080;
/** Longer than a session and than an entry of the registry. */
const OUTAGE_S = 20;
const JOBS_MS = 25_000;

/** A Unix socket is the only way from the namespaces to the server. Redis loses its data when it stops. */
const DATABASES = {
  Postgres: async () => {
    const server = await startPostgres();
    return { ...server, socket: `${server.folder}/.s.PGSQL.${server.port}` };
  },
  Redis: async () => {
    const server = await startRedis({ args: ['--unixsocketperm', '777'] });
    return { ...server, socket: `${server.folder}/redis.sock` };
  },
};

/** Prints for each HOST:PORT whether it accepts a connection. */
const PROBE = `
const connects = (address) => new Promise((resolve) => {
  const [host, port] = address.split(':');
  require('node:net').connect(Number(port), host, () => resolve(true)).on('error', () => resolve(false));
  setTimeout(resolve, 2000, false);
});
Promise.all(process.argv.slice(1).map(connects)).then((all) => { console.log(all.join()); process.exit(); });`;

const evaluate = (host: Host, code: string, ...args: string[]) =>
  host.spawn([process.execPath, '--input-type=commonjs', '--eval', code, ...args]);

describe.for(['Postgres', 'Redis'] as const)('two replicas on %s', (kind) => {
  for (const runtime of RUNTIMES) {
    test.concurrent(`survive crashes and outages on ${runtime}`, { timeout: 480_000 }, async ({
      field,
      expect,
      onTestFinished,
    }) => {
      const poll = <T>(message: string, read: () => T | Promise<T>) =>
        expect.poll(read, { timeout: 45_000, interval: 200, message });

      const database = await DATABASES[kind]();
      onTestFinished(database.close);
      chmodSync(database.folder, 0o711);
      const [databaseHost, outside, ...hosts] = (await field.hosts(4)) as [Host, Host, Host, Host];
      const forward = () => forwardPort(databaseHost, database.port, database.socket);
      const forwarder = await forward();
      const walls: Fault[] = [
        { between: [[hosts[0]], [hosts[1]]] },
        { between: [hosts, [outside]], protocol: 'tcp', oneWay: true },
        { between: [hosts, [outside]], protocol: 'udp' },
      ];
      await field.network.setFaults(...walls);

      const command = await commandOf(runtime);
      const url = database.url.replace('127.0.0.1', databaseHost.address);
      const variables = [`ISOGOSSIP_BACKEND=${url}`, `ISOGOSSIP_KEY=${KEY}`];
      const lines: string[] = [];
      const replicas: ChildProcess[] = [];
      const start = async (at: 0 | 1) => {
        const host = hosts[at];
        const child = host.spawn(['env', ...variables, ...command, REPLICA, host.address, String(PORT)]);
        replicas[at] = child;
        let isListening = false;
        onLines(child, (line) => {
          lines.push(line);
          isListening ||= line === 'listening';
          if (!line.startsWith('{"event":"sweep"')) field.tell(`replica ${at}: ${line}`);
        });
        await poll('it listens', () => isListening).toBe(true);
      };
      const startedMs = Date.now();
      await Promise.all([start(0), start(1)]);

      const visitors = hosts.map(({ address }, at) => {
        const child = outside.spawn([process.execPath, VISITOR, `ws://${address}:${PORT}/gossip`, String(at)]);
        return new Visitor(child, (line) => field.tell(`visitor ${at}: ${line}`));
      }) as [Visitor, Visitor];
      const [ada, bob] = visitors;
      for (const one of visitors) await poll('it subscribes', () => one.count('subscribed')).toBe(1);

      const targets = [`${databaseHost.address}:${database.port}`, ...hosts.map(({ address }) => `${address}:${PORT}`)];
      const reaches = (host: Host) => text(evaluate(host, PROBE, ...targets).stdout as NodeJS.ReadableStream);
      expect(await Promise.all(hosts.map(reaches))).toEqual(['true,true,false\n', 'true,false,true\n']);

      const times: string[] = [];
      /** Waits for both jobs. @param sinceMs - when the last fault ended. */
      const jobsResume = async (what: string, sinceMs: number) => {
        const first = (event: 'sweep' | 'report') => workOf(lines, event).find(({ time }) => time > sinceMs)?.loggedMs;
        await poll(`jobs after ${what}`, () => first('sweep') && first('report')).toBeDefined();
        const [cronMs = 0, leaderMs = 0] = [first('report'), first('sweep')].map((time = 0) => time - sinceMs);
        times.push(`${what}: cron ${cronMs} ms, leader ${leaderMs} ms`);
        // The start includes the time that the processes take to load their code.
        if (what !== 'the start') expect(Math.max(cronMs, leaderMs), what).toBeLessThan(JOBS_MS);
      };
      let keys: string[] = [];
      const save = async (what: string, acks?: number) => {
        await Promise.all(visitors.map((one, at) => one.save(`${what} ${at}`, acks)));
        keys = [...keys, `${what} 0`, `${what} 1`].sort();
      };
      const trafficResumes = async (what: string, sinceMs: number) => {
        await poll(`chat after ${what}`, () => ada.hears(bob, sinceMs) && bob.hears(ada, sinceMs)).toBe(true);
        times.push(`${what}: chat ${Date.now() - sinceMs} ms`);
        for (const one of visitors) await poll('two members', () => one.look()).toMatchObject({ alive: 2 });
        await save(what, 1);
        for (const one of visitors) await poll('the store', () => one.look()).toMatchObject({ keys, ready: true });
      };
      const allResumes = async (what: string, sinceMs = Date.now()) =>
        Promise.all([jobsResume(what, sinceMs), trafficResumes(what, sinceMs)]);
      const outage = async (what: string, begin: () => Promise<unknown>, end: () => Promise<unknown>) => {
        field.tell(`== ${what}`);
        const beganMs = Date.now();
        await begin();
        await field.pause(OUTAGE_S);
        await save(`during ${what}`);
        for (const one of visitors) {
          const named = expect.arrayContaining([expect.stringContaining('cannot use the backend')]);
          expect(await one.look()).toMatchObject({ ready: true, reasons: named });
        }
        // The leader has given up within its session.
        expect(workOf(lines, 'sweep').at(-1)?.time).toBeLessThan(beganMs + 16_000);
        await end();
        const endedMs = Date.now();
        await allResumes(what);
        for (const [one, other] of [visitors, [bob, ada]] as const) {
          expect(one.count('status', beganMs)).toBe(0);
          const isKnown = () => one.count('gap', beganMs) > 0 || one.lacks(other, beganMs, endedMs).length === 0;
          await poll('each message arrives or is reported as a gap', isKnown).toBe(true);
        }
      };

      await allResumes('the start', startedMs);

      field.tell('== kill -9 of the leader');
      const leader = (await ada.look()).id === workOf(lines, 'sweep').at(-1)?.member ? 0 : 1;
      await kill(replicas[leader] as ChildProcess);
      await jobsResume('one crash', Date.now());
      await start(leader);
      await trafficResumes('its restart', Date.now());

      field.tell('== kill -9 of both');
      await Promise.all(replicas.map(kill));
      const killedMs = Date.now();
      // The store is in memory.
      keys = [];
      await Promise.all([start(0), start(1)]);
      times.push(`both restart in ${Date.now() - killedMs} ms`);
      await allResumes('two crashes');

      await outage(
        'a refused outage',
        () => Promise.all([database.stop(), kill(forwarder)]),
        () => database.start().then(forward),
      );
      await outage(
        'a silent outage',
        () => field.network.setFaults(...walls, { between: [hosts, [databaseHost]] }),
        () => field.network.setFaults(...walls),
      );

      console.log(`${kind} on ${runtime}\n  ${times.join('\n  ')}`);
      expectOneAtATime(expect, lines);
      expect(visitors.map(({ duplicates }) => duplicates)).toEqual([0, 0]);
      expect(lines.join('\n')).not.toContain(SECRET);
      const ends = replicas.map((child) => once(child, 'close'));
      for (const child of replicas) child.kill('SIGTERM');
      expect((await Promise.all(ends)).map(([code]) => code)).toEqual([0, 0]);
    });
  }
});
