/** Starts Debian's Postgres, PgBouncer and Redis on loopback, with passwords. Each has a temporary folder of its own. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import Redis from 'ioredis';
import pg from 'pg';
import { freePort } from './free-port.js';

/** The password of every user. Search output for {@link SECRET}, which escaping does not change. */
export const PASSWORD = 'hunter2secret/@:#';
export const SECRET = 'hunter2secret';
/** The self-signed certificate of the servers with TLS, for `localhost` and `127.0.0.1`. */
export const CERTIFICATE = fileURLToPath(new URL('../fixtures/test-cert.pem', import.meta.url));

const ESCAPED = encodeURIComponent(PASSWORD);
const NOBODY = 65_534;
/** Postgres and PgBouncer refuse to run as root. */
const account = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : {};

export interface Server {
  readonly url: string;
  readonly port: number;
  /** Also holds its Unix socket. */
  readonly folder: string;
  /** Ends the server at once. Postgres keeps its data, and Redis loses it. */
  stop(): Promise<void>;
  /** Starts it again on the same port. */
  start(): Promise<void>;
  /** Stops it, and deletes its folder. */
  close(): Promise<void>;
}

export interface Postgres extends Server {
  /** Runs SQL as the superuser. */
  sql(text: string, database?: string): Promise<Record<string, unknown>[]>;
  /** The URL for another role or database. */
  urlOf(role: string, database: string): string;
}

export interface RedisServer extends Server {
  /** Runs a command as the default user. */
  call(command: string, ...args: string[]): Promise<unknown>;
}

/** The folder of Postgres's programs, which is not in the PATH. */
export function postgresPrograms(): string {
  const root = '/usr/lib/postgresql';
  const versions = existsSync(root) ? readdirSync(root).map(Number) : [];
  return join(root, String(Math.max(0, ...versions)), 'bin');
}

function createFolder(files: Record<string, string> = {}): string {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-db-'));
  const key = readFileSync(CERTIFICATE.replace('test-cert', 'test-key'), 'utf8');
  const all = { ...files, 'key.pem': key, 'cert.pem': readFileSync(CERTIFICATE, 'utf8') };
  for (const [name, text] of Object.entries(all)) writeFileSync(join(folder, name), text, { mode: 0o600 });
  if (account.uid) for (const name of ['.', ...Object.keys(all)]) chownSync(join(folder, name), NOBODY, NOBODY);
  chmodSync(folder, 0o700);
  return folder;
}

async function supervise(folder: string, [command = '', ...args]: string[], ready: RegExp, signal: NodeJS.Signals) {
  let child: ChildProcess | undefined;
  const kill = () => child?.kill(signal);
  async function start(): Promise<void> {
    const env = { PATH: `${process.env.PATH}:/usr/sbin`, LC_ALL: 'C' };
    const started = spawn(command, args, { ...account, cwd: folder, env, stdio: ['ignore', 'pipe', 'pipe'] });
    child = started;
    process.once('exit', kill);
    let output = '';
    await new Promise<void>((resolve, reject) => {
      for (const stream of [started.stdout, started.stderr]) {
        stream.on('data', (text) => {
          output = (output + text).slice(-4000);
          if (ready.test(output)) resolve();
        });
      }
      started.on('error', reject).on('close', () => reject(new Error(`${command} has ended:\n${output}`)));
    });
  }
  async function stop(): Promise<void> {
    process.off('exit', kill);
    if (child && kill()) await once(child, 'close');
    child = undefined;
  }
  await start();
  return { folder, start, stop, close: () => stop().then(() => rm(folder, { recursive: true, force: true })) };
}

/**
 * @param options.tls - accepts only TLS over TCP, as Heroku does.
 * @param options.isDurable - flushes commits to the disk, as a benchmark should.
 */
export async function startPostgres({ tls = false, isDurable = false } = {}): Promise<Postgres> {
  const port = await freePort();
  const hba = `local all all scram-sha-256\n${tls ? 'hostssl' : 'host'} all all all scram-sha-256\n`;
  const folder = createFolder({ password: PASSWORD, 'hba.conf': hba });
  const init = ['-D', 'data', '-U', 'postgres', '--pwfile=password', '-E', 'UTF8', '--no-locale', '--no-sync'];
  await promisify(execFile)(join(postgresPrograms(), 'initdb'), init, { ...account, cwd: folder });
  const settings = [
    `port=${port}`,
    'listen_addresses=127.0.0.1',
    `unix_socket_directories=${folder}`,
    `hba_file=${folder}/hba.conf`,
    `fsync=${isDurable}`,
    'shared_buffers=16MB',
    ...(tls ? ['ssl=on', `ssl_cert_file=${folder}/cert.pem`, `ssl_key_file=${folder}/key.pem`] : []),
  ];
  const command = [join(postgresPrograms(), 'postgres'), '-D', 'data', ...settings.flatMap((one) => ['-c', one])];
  const urlOf = (role: string, database: string) => `postgres://${role}:${ESCAPED}@127.0.0.1:${port}/${database}`;
  return {
    ...(await supervise(folder, command, /ready to accept (read-only )?connections/, 'SIGQUIT')),
    port,
    url: urlOf('postgres', 'postgres'),
    urlOf,
    async sql(text, database = 'postgres') {
      const client = new pg.Client({ host: folder, port, user: 'postgres', password: PASSWORD, database });
      await client.connect();
      return (await client.query(text).finally(() => client.end())).rows;
    },
  };
}

/** A pooler in transaction mode, for the role `postgres` and all databases. */
export async function startPgBouncer(postgres: Postgres): Promise<Server> {
  const port = await freePort();
  const folder = createFolder({
    users: `"postgres" "${PASSWORD}"\n`,
    'pgbouncer.ini': [
      `[databases]\n* = host=127.0.0.1 port=${postgres.port}`,
      `[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = ${port}\nunix_socket_dir =`,
      'auth_type = scram-sha-256\nauth_file = users\npool_mode = transaction',
      // A client's next statement goes to another server connection.
      'default_pool_size = 3\nserver_round_robin = 1\n',
    ].join('\n'),
  });
  const server = await supervise(folder, ['pgbouncer', 'pgbouncer.ini'], /process up/, 'SIGKILL');
  return { ...server, port, url: postgres.url.replace(`:${postgres.port}/`, `:${port}/`) };
}

/**
 * It has an append-only file, which durable stores need. `stop()` deletes that, unless `args` has `--appendonly`.
 * @param options.args - further arguments of `redis-server`. With `tls`, the URL skips verification.
 */
export async function startRedis({ tls = false, args = [] as string[] } = {}): Promise<RedisServer> {
  const port = await freePort();
  const folder = createFolder();
  const path = join(folder, 'redis.sock');
  const listen = tls
    ? `--port 0 --tls-port ${port} --tls-cert-file cert.pem --tls-key-file key.pem --tls-auth-clients no`
    : `--port ${port}`;
  const command = `redis-server --bind 127.0.0.1 ${listen}`.split(' ');
  command.push('--unixsocket', path, '--requirepass', PASSWORD, '--save', '', '--appendonly', 'yes', ...args);
  const server = await supervise(folder, command, /ready to accept connections/i, 'SIGKILL');
  return {
    ...server,
    async stop() {
      await server.stop();
      if (!args.includes('--appendonly')) await rm(join(folder, 'appendonlydir'), { recursive: true, force: true });
    },
    port,
    url: tls ? `rediss://:${ESCAPED}@127.0.0.1:${port}?sslmode=require` : `redis://:${ESCAPED}@127.0.0.1:${port}`,
    async call(name, ...values) {
      const client = new Redis({ path, password: PASSWORD });
      return client.call(name, ...values).finally(() => client.disconnect());
    },
  };
}
