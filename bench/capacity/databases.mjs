// The databases that relay messages, with their default settings and without TLS.
import { execFileSync } from 'node:child_process';
import { chownSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BROKER_PORT, HOST, until } from '../peers/commands.mjs';
import { notInstalled, programVersion } from '../scene.mjs';

const DEBIAN_POSTGRES = '/usr/lib/postgresql';
const NOBODY = 65_534;

/** @type {string[]} */
const folders = [];
process.once('exit', () => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});

function redis() {
  const version = programVersion('redis-server');
  if (!version) return { reason: notInstalled('redis-server') };
  return { version, url: `redis://${HOST}:${BROKER_PORT}`, start: (scene) => scene.broker('redis') };
}

function postgres() {
  const major = existsSync(DEBIAN_POSTGRES) && readdirSync(DEBIAN_POSTGRES).sort().at(-1);
  const program = (name) => join(DEBIAN_POSTGRES, String(major), 'bin', name);
  if (!existsSync(program('postgres'))) return { reason: notInstalled('postgres', 'postgresql') };
  const [version] = /\d+\.\d+/.exec(execFileSync(program('postgres'), ['--version'], { encoding: 'utf8' }));

  async function start({ run }) {
    const folder = mkdtempSync(join(tmpdir(), 'isogossip-bench-postgres-'));
    folders.push(folder);
    // Postgres does not run as root. In a scene, other users appear as root too.
    const isRoot = process.getuid() === 0;
    if (isRoot) chownSync(folder, NOBODY, NOBODY);
    const [become, ...user] = isRoot
      ? ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups']
      : ['unshare', `--map-user=${NOBODY}`];
    const initdb = [program('initdb'), '-D', folder, '-U', 'postgres', '-A', 'trust', '--no-sync'];
    execFileSync(become, [...user, ...initdb], { cwd: folder, stdio: 'pipe' });
    // The server is killed at the end, so its shared memory must not outlive its IPC namespace and its folder.
    const flags = ['-D', folder, '-h', HOST, '-p', BROKER_PORT, '-k', '', '-c', 'dynamic_shared_memory_type=mmap'];
    const server = run('unshare', '--ipc', become, ...user, program('postgres'), ...flags);
    const status = join(folder, 'postmaster.pid');
    const isReady = () => existsSync(status) && /^ready/m.test(readFileSync(status, 'utf8'));
    await Promise.race([until('Postgres is ready', isReady), server.gone]);
    return server;
  }
  return { version, url: `postgres://postgres@${HOST}:${BROKER_PORT}/postgres`, start };
}

/** Each returns `{ version, url, start(scene) }`, or `{ reason }` if it cannot run here. */
export const DATABASES = { Redis: redis, Postgres: postgres };
