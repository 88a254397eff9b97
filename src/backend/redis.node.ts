/**
 * The Redis adapter. A cluster's entries are one hash, and each record or log is another: a stored format.
 * Commands are Lua scripts, which are atomic and read Redis's clock. Hosted servers often forbid `INFO`, `CONFIG`,
 * `CLIENT` and `KEYS`, so none is needed.
 */
import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { isIP } from 'node:net';
import type { Redis, RedisOptions } from 'ioredis';
import { LOG_PAGE } from '../modules/backend-logs.js';
import { driverError, type Fix, PASSWORD_FIX, storedName } from './adapter.node.js';
import {
  type Backend,
  type ConnectOptions,
  type Database,
  REGISTERED_MAX,
  RefusedError,
  TRIM_ITEMS,
} from './backend.js';
import { reuseTails, type Tail } from './record-tails.node.js';
import { checkSaving } from './redis-saving.node.js';
import type { ServerUrl } from './url.node.js';

/** @internal The default export of `ioredis`. */
export type RedisDriver = new (options: RedisOptions) => Redis;

const NOW = "local time = redis.call('time') local now = time[1] * 1000 + math.floor(time[2] / 1000)";

/**
 * A field is a member's id, and its value is `EXPIRY ADDRESS`. The hash expires with its last entry. Replicas must also
 * find each other in a full Redis, which lets a script write once it has deleted. The script then returns the error.
 */
const REGISTER = `${NOW}
local entry = string.format('%.0f ', now + ARGV[3]) .. ARGV[2]
local reply = redis.pcall('hset', KEYS[1], ARGV[1], entry)
local refusal = type(reply) == 'table' and reply.err
if refusal then redis.call('hdel', KEYS[1], ARGV[1]) redis.call('hset', KEYS[1], ARGV[1], entry) end
local all, last = redis.call('hgetall', KEYS[1]), 0
for i = 1, #all, 2 do
  local expiry = tonumber(string.match(all[i + 1], '^%d+')) or 0
  if expiry <= now then redis.call('hdel', KEYS[1], all[i]) else last = math.max(last, expiry) end
end
redis.call('pexpireat', KEYS[1], string.format('%.0f', last))
return refusal`;

const REGISTERED = `${NOW}
local all, live = redis.call('hgetall', KEYS[1]), {}
for i = 1, #all, 2 do
  local expiry, address = string.match(all[i + 1], '^(%d+) (.*)')
  if expiry and tonumber(expiry) > now and #live < ${REGISTERED_MAX} then live[#live + 1] = {all[i], address} end
end
return live`;

/** Starts the version of a record that may have lost writes. It is never stored. */
const OUTDATED = 'outdated/';

/**
 * A record's field `run` names the run of Redis that wrote it. Without an append-only file, a record of another run comes
 * from a snapshot. It then has another version, so a write that expects the earlier one fails. Each command checks this,
 * because a proxy may keep a connection open through a restart. Records stored before 0.10.0 lack the field.
 */
const VERSION = `local function info(part) return tostring(redis.pcall('info', part)) end
local run, was = info('server'):match('run_id:(%x+)'), redis.call('hget', KEYS[1], 'run')
local version = redis.call('hget', KEYS[1], 'version')
if version and run and was and was ~= run and not info('persistence'):find('aof_enabled:1') then
version = '${OUTDATED}' .. version end`;

const READ = `${NOW} ${VERSION}
local value = version and version ~= ARGV[1] and redis.call('hget', KEYS[1], 'value')
local omits = value and #ARGV > 1 and redis.sha1hex(string.sub(value, -ARGV[2])) == ARGV[3]
return {now, version, omits and string.sub(value, 1, -ARGV[2] - 1) or value, omits}`;

const WRITE = `${VERSION}
if (version or '') ~= ARGV[1] then return false end
local tail = #ARGV > 3 and string.sub(redis.call('hget', KEYS[1], 'value') or '', -ARGV[4])
if tail and redis.sha1hex(tail) ~= ARGV[5] then return false end
redis.call('hset', KEYS[1], 'version', ARGV[2], 'value', ARGV[3] .. (tail or ''))
if run and run ~= was then redis.call('hset', KEYS[1], 'run', run) end
return ARGV[2]`;

const tailValues = (tail?: Tail) => (tail ? [tail.length, tail.hash] : []);

const UUID_LENGTH = 36;

/** A log is one hash, so Redis never evicts a part. An item's field is its number, and its value a UUID and base64. */
const LOG = `local function get(field) return redis.call('hget', KEYS[1], field) end
local function hasPosition() return string.sub(get(ARGV[1]) or '-', 1, ${UUID_LENGTH}) == ARGV[2] end
local first, last = tonumber(get('first') or 1), tonumber(get('last') or 0)`;

const APPEND_LOG = `${LOG}
redis.call('hset', KEYS[1], 'last', last + 1, last + 1, ARGV[1])`;

const READ_LOG = `${NOW} ${LOG}
local continues, items, bytes = hasPosition(), {}, 0
if continues then first = ARGV[1] + 1 end
while first + #items <= last and #items < ${LOG_PAGE.items} and bytes < ${LOG_PAGE.bytes} do
  items[#items + 1] = get(first + #items) or ''
  bytes = bytes + #items[#items]
end
return {now, continues, first, last, items}`;

/** It deletes before it writes, so it also works in a full Redis. */
const TRIM_LOG = `${LOG}
local kept = math.min(first + ${TRIM_ITEMS}, tonumber(ARGV[1]))
if kept <= first or not hasPosition() then return false end
for number = first, kept - 1 do redis.call('hdel', KEYS[1], number) end
redis.call('hset', KEYS[1], 'first', kept)
return kept < tonumber(ARGV[1])`;

/** The free memory to assume if `INFO` is forbidden. Source: enough to erase 1 MiB, by which any log may grow. */
const ASSUMED_ROOM_BYTES = 6 * 1024 * 1024;

const HAS_ROOM = `local info = tostring(redis.pcall('info', 'memory'))
local function get(name) return tonumber(string.match(info, '%s' .. name .. ':(%d+)') or 0) end
local used, max = get('used_memory'), get('maxmemory')
if used == 0 then return tonumber(ARGV[1]) <= ${ASSUMED_ROOM_BYTES} end
return max == 0 or max - used >= math.min(used, tonumber(ARGV[1]))`;

const INFO = "return tostring(redis.pcall('info'))";

const logKey = (name: string) => `log:${storedName(name)}`;

/** Redis refuses a pattern for a user who already has all keys or all channels. */
const RUN_ACL = 'Run this as an administrator, without the ~ or & pattern if the user has ~* or &*: ACL SETUSER';
const RIGHTS =
  '~isogossip:* &isogossip:* +select +del +eval +time +info +hget +hgetall +hset +hdel +pexpireat +publish +subscribe';

/** How a first command fails when only one side uses TLS. */
const WRONG_SCHEME = /ECONNRESET|Connection is closed|Protocol error|wrong version number/;

/** Redis is out of memory, disk space or replicas, and still delivers messages. */
const NO_WRITES = /\b(OOM|MISCONF|NOREPLICAS)\b/;

const fixesFor = (url: ServerUrl): Fix[] => [
  [/WRONGPASS|NOAUTH|invalid password/, PASSWORD_FIX],
  [/NOPERM|ACL|user executing the script/, `${RUN_ACL} ${url.user || 'default'} ${RIGHTS}`],
  [/CROSSSLOT|CLUSTERDOWN|MOVED|cluster mode/, 'Redis Cluster is not supported. Use a server with cluster mode off'],
  [/READONLY|MASTERDOWN/, 'This server is a replica. Use the URL of the primary'],
  [/DB index/, 'Correct the database number in the URL, or remove it'],
  [/unknown command/, 'Use the URL of a Redis server with scripting, version 5 or newer, and not that of a Sentinel'],
  [/\bOOM\b/, 'Free memory in Redis, or raise its maxmemory'],
];

/** @internal */
export function createRedisBackend(url: ServerUrl, driver: RedisDriver): Backend {
  return { label: url.label, hasRelay: true, connect: (options) => connect(url, driver, options) };
}

function clientOptions(url: ServerUrl): RedisOptions {
  return {
    ...(url.host.startsWith('/') ? { path: url.host } : { host: url.host, port: url.port, family: 0 }),
    ...(url.sslmode !== 'disable' && { tls: { ...url.tls(), ...(!isIP(url.host) && { servername: url.host }) } }),
    // Redis 5 takes no user name.
    ...(url.user && url.user !== 'default' && { username: url.user }),
    password: url.password,
    lazyConnect: true,
    connectTimeout: 0,
    disconnectTimeout: 0,
    retryStrategy: () => null,
    enableOfflineQueue: false,
    autoResendUnfulfilledCommands: false,
    enableReadyCheck: false,
    disableClientInfo: true,
    // With version 3, the driver sends HELLO and may move to another connection by itself.
    protocol: 2,
  };
}

async function connect(url: ServerUrl, Driver: RedisDriver, options: ConnectOptions): Promise<Database> {
  const { signal } = options;
  const prefix = `isogossip:${storedName(options.clusterName)}`;
  /** The driver rejects calls with "Connection is closed", and emits the reason as an event. */
  let reason: unknown;
  const convert = (error: unknown) => driverError(reason ?? error, url.password, fixesFor(url));
  const fail = (error: unknown): never => {
    throw convert(error);
  };

  const failAtStart = (error: unknown): never => {
    const hint = `Check that the server runs, and whether it needs ${url.sslmode === 'disable' ? 'rediss' : 'redis'}://`;
    throw driverError(reason ?? error, url.password, [...fixesFor(url), [WRONG_SCHEME, hint]]);
  };

  async function open(): Promise<Redis> {
    signal.throwIfAborted();
    const client = new Driver(clientOptions(url));
    signal.addEventListener('abort', () => {
      client.disconnect();
      client.stream?.destroy();
    });
    client.on('error', (error) => {
      reason ??= error;
    });
    // The driver listens only for a socket's first error.
    client.on('connect', () => client.stream.on('error', () => {}));
    await client.connect();
    return client;
  }
  const watch = (client: Redis) =>
    client.on('end', () => signal.aborted || options.lost(convert(new Error('the connection was closed'))));

  // Redis takes a TLS handshake for the start of a command, and waits for the rest.
  if (url.sslmode !== 'disable')
    options.ifSilent?.('If this port has no TLS, use the TLS port, or redis:// in the URL');
  const client = await open().catch(failAtStart);
  // The driver's own option would go on with database 0 after an error.
  if (Number(url.database) > 0) await client.select(url.database).catch(failAtStart);
  // These keys do not exist. A replica refuses any write, and Redis Cluster refuses keys of two slots.
  await client
    .del('isogossip:probe-a', 'isogossip:probe-b')
    .catch((error) => NO_WRITES.test(convert(error).message) || failAtStart(error));
  watch(client);

  const failScript = (error: unknown): never => {
    const { message } = convert(error);
    if (NO_WRITES.test(message)) throw new RefusedError(message);
    return fail(error);
  };
  const run = <Result>(script: string, key: string, ...values: (string | number)[]) =>
    client.eval(script, 1, `${prefix}:${key}`, ...values).catch(failScript) as Promise<Result>;

  return {
    async register({ id, address }, ttlMs) {
      const refusal = await run<string | null>(REGISTER, 'members', id, address, ttlMs);
      return refusal ? convert(refusal).message : undefined;
    },
    async registered() {
      return (await run<[string, string][]>(REGISTERED, 'members')).map(([id, address]) => ({ id, address }));
    },
    // Scripts have no other hash.
    ...reuseTails('sha1', {
      async read(name, known, tail) {
        type Reply = [nowMs: number, version: string | null, value: string | null, omits: 1 | null];
        const key = `record:${storedName(name)}`;
        const [nowMs, version, value, omits] = await run<Reply>(READ, key, known ?? '', ...tailValues(tail));
        const stored = { nowMs, version: version ?? undefined, value: value ?? undefined, omitsTail: omits === 1 };
        return version?.startsWith(OUTDATED) ? { ...stored, isOutdated: true } : stored;
      },
      async write(name, expected, value, tail) {
        const values = [expected ?? '', randomUUID(), value, ...tailValues(tail)];
        return (await run<string | null>(WRITE, `record:${storedName(name)}`, ...values)) ?? undefined;
      },
    }),
    async appendLog(name, bytes) {
      await run(APPEND_LOG, logKey(name), randomUUID() + Buffer.from(bytes).toString('base64'));
    },
    async readLog(name, { number, id } = { number: 0, id: '' }) {
      type Reply = [nowMs: number, continues: 1 | null, first: number, last: number, values: string[]];
      const [nowMs, continues, first, last, values] = await run<Reply>(READ_LOG, logKey(name), number, id);
      const items = values.map((value, at) => ({
        number: first + at,
        id: value.slice(0, UUID_LENGTH),
        bytes: Buffer.from(value.slice(UUID_LENGTH), 'base64'),
      }));
      return { nowMs, continues: continues === 1, items, hasMore: first + items.length <= last };
    },
    trimLog: async (name, { number, id }) => (await run(TRIM_LOG, logKey(name), number, id)) === 1,
    hasRoom: async (bytes) => (await run(HAS_ROOM, 'members', bytes)) === 1,
    checkSaving: (ms) =>
      checkSaving(new Driver({ ...clientOptions(url), connectTimeout: ms, commandTimeout: ms }), signal, () =>
        run<string>(INFO, 'members'),
      ),
    async listen(name, bytesMax, receive) {
      const listener = await open().catch(fail);
      listener.on('messageBuffer', (_channel, bytes) => bytes.length <= bytesMax && receive(new Uint8Array(bytes)));
      await listener.subscribe(`isogossip:relay:${name}`).catch(fail);
      watch(listener);
    },
    async publish(messages) {
      const sent = messages.map(([name, bytes]) =>
        client.publish(`isogossip:relay:${name}`, Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)),
      );
      await Promise.all(sent).catch(fail);
    },
  };
}
