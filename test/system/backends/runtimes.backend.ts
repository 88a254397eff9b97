/** The packed package with its drivers on Node, Bun and Deno, and in a bundle. */
import { readFileSync } from 'node:fs';
import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import { CERTIFICATE, SECRET, startPgBouncer, startPostgres, startRedis } from '../../support/io/databases.js';
import { ROOT } from '../../support/io/docs.js';
import { endAll, Program } from '../../support/io/program.js';
import { installPacked, type Project } from '../bundles/packed.js';

const tools = await install('bun-deno');
const RUNTIMES = {
  Node: [process.execPath],
  Bun: [join(tools, 'bun/bin/bun.exe')],
  Deno: [join(tools, 'deno/deno'), 'run', '--allow-all', '--cached-only', '--no-prompt'],
};

function withDependencies(name: string): string[] {
  const { dependencies, optionalDependencies } = JSON.parse(
    readFileSync(`${ROOT}node_modules/${name}/package.json`, 'utf8'),
  );
  return [name, ...Object.keys({ ...dependencies, ...optionalDependencies }).flatMap(withDependencies)];
}

let project: Project;
let pooler: (typeof servers)[number];
let servers: { url: string; close(): Promise<void> }[];
beforeAll(async () => {
  const postgres = startPostgres();
  servers = await Promise.all([postgres, startRedis(), startPostgres({ tls: true }), startRedis({ tls: true })]);
  pooler = await startPgBouncer(await postgres);
  project = await installPacked([...new Set(['pg', 'ioredis'].flatMap(withDependencies))]);
  const write = (name: string, text: string) => writeFile(join(project.folder, name), text);
  for (const name of ['program.mjs', 'durable.mjs'])
    await copyFile(new URL(name, import.meta.url), join(project.folder, name));
  await write('package.json', '{ "dependencies": { "isogossip": "*", "pg": "*", "ioredis": "*" } }');
  await write('urls.mjs', "import { run } from './program.mjs'; await Promise.all(process.argv.slice(2).map(run));");
  await write(
    'adapters.mjs',
    `import { postgresBackend } from 'isogossip/backend/postgres';
    import { redisBackend } from 'isogossip/backend/redis';
    import { run } from './program.mjs';
    Promise.all([run(postgresBackend(process.argv[2])), run(redisBackend(process.argv[3]))]);`,
  );
});
afterEach(endAll);
afterAll(() => Promise.all([project?.remove(), pooler?.close(), ...servers.map((server) => server.close())]));

const launch = ([command = '', ...args]: string[]) => new Program(command, args, {}, project.folder);
const withQuery = (query: string) => servers.slice(2).map(({ url }) => url.split('?')[0] + query);

test.each(Object.entries(RUNTIMES))('%s uses each backend and TLS mode, and exits', async (_name, runtime) => {
  const verified = withQuery(`?sslmode=verify-full&channel_binding=require&sslrootcert=${CERTIFICATE}`);
  const urls = [...servers.map(({ url }) => url), ...verified, 'file:data'];
  const program = launch([...runtime, 'urls.mjs', ...urls]);
  expect([await program.ended, program.printed]).toEqual([0, 'done\n'.repeat(urls.length)]);
});

test.each(Object.entries(RUNTIMES))('%s refuses an unknown certificate', async (_name, runtime) => {
  const [postgres, redis] = withQuery('?sslmode=');
  const program = launch([...runtime, 'urls.mjs', `${postgres}require`, `${redis}verify-full`]);
  for (const scheme of ['postgres', 'rediss']) await program.prints(new RegExp(`${scheme}://.*skips verification`));
  expect(program.printed).not.toContain(SECRET);
});

test.each(Object.entries(RUNTIMES))('%s keeps writes of killed replicas', async (cluster, runtime) => {
  const backends = {
    postgres: { backend: servers[0]?.url },
    pgbouncer: { backend: pooler.url, bind: '127.0.0.1:0' },
    redis: { backend: servers[1]?.url },
    file: { backend: 'file:data' },
  };
  const start = (writer = '') => launch([...runtime, 'durable.mjs', JSON.stringify(backends), cluster, writer]);
  const writers = ['a', 'b'].map((writer) => ({ writer, program: start(writer) }));
  for (const name of Object.keys(backends))
    for (const { program } of writers) await program.prints(new RegExp(`${name} wrote 20`));
  for (const { program } of writers) program.kill();
  for (const { program } of writers) expect(await program.ended).toBe('SIGKILL');

  const reader = start();
  for (const name of Object.keys(backends)) {
    const [notes, steps] = JSON.parse(await reader.prints(new RegExp(`${name} has (.*)\n`)));
    const resolved = writers.flatMap(({ writer, program }) =>
      Array.from(program.printed.matchAll(new RegExp(`${name} wrote (\\d+)\n`, 'g')), ([, step]) => ({
        writer,
        step: Number(step),
      })),
    );
    const wrong = resolved.filter(({ writer, step }) => notes[writer + step] !== (step % 3 ? step : undefined));
    expect(wrong, name).toEqual([]);
    expect(steps, name).toBeGreaterThanOrEqual(resolved.length);
  }
});

test('a bundle with the adapters needs no node_modules', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const bundle = join(folder, 'bundle.cjs');
  await build({ entryPoints: [join(project.folder, 'adapters.mjs')], outfile: bundle, bundle: true, platform: 'node' });
  const program = launch([process.execPath, bundle, ...servers.map(({ url }) => url)]);
  expect([await program.ended, program.printed]).toEqual([0, 'done\ndone\n']);
});
