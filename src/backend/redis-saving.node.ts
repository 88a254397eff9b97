/** Asks Redis whether it saves and keeps every write. Hosted servers often forbid `CONFIG`, and some also `INFO`. */
import type { Redis } from 'ioredis';
import type { SavingRisk } from './backend.js';

const SETTINGS = ['appendonly', 'appendfsync', 'no-appendfsync-on-rewrite', 'maxmemory', 'maxmemory-policy'] as const;
type Settings = Partial<Record<(typeof SETTINGS)[number], string | undefined>>;

/** For a server that forbids `CONFIG`. ElastiCache and Memorystore for Redis have no append-only file at all. */
const HOSTED = "the append-only file (AOF) in your provider's settings. If it has none, use Postgres as the backend";
/** With a restart alone, Redis would ignore its snapshot. Only a write would show whether `CONFIG SET` is allowed. */
const TURN_ON =
  'Run CONFIG SET appendonly yes first, or Redis restarts empty. Then set appendonly yes and appendfsync always in its configuration. ' +
  `If that command is forbidden, turn on ${HOSTED}`;

/**
 * @internal Connects and closes `client`. It must serve nothing else, because a proxy may close the connection, or stay
 * silent, after a command that it does not know.
 * @param infoByScript - gets `INFO` without `client`, for which Redis may have no free connection.
 * @returns `undefined` if no setting loses writes, or Redis does not tell.
 */
export async function checkSaving(
  client: Redis,
  signal: AbortSignal,
  infoByScript: () => Promise<string>,
): Promise<SavingRisk | undefined> {
  const close = () => {
    signal.removeEventListener('abort', close);
    client.disconnect();
    client.stream?.destroy();
  };
  signal.addEventListener('abort', close);
  client.on('error', () => {}).on('connect', () => client.stream.on('error', () => {}));
  // `INFO` goes first, so that its result is kept if `CONFIG` ends the connection.
  const info = await client
    .connect()
    .then(() => client.info())
    .catch(infoByScript)
    .catch(() => '');
  const get = async (name: string) => [name, ((await client.config('GET', name).catch(() => [])) as string[])?.[1]];
  const settings: Settings = Object.fromEntries(await Promise.all(SETTINGS.map(get)));
  close();
  return judge(info, settings);
}

function judge(info: string, settings: Settings): SavingRisk | undefined {
  const field = (name: string) => new RegExp(`^${name}:(\\S+)`, 'm').exec(info)?.[1];
  const lacksFile = field('aof_enabled') === '0' || settings.appendonly === 'no';
  const policy = field('maxmemory_policy') ?? settings['maxmemory-policy'] ?? '';
  const evicts = policy.startsWith('allkeys-') && (field('maxmemory') ?? settings.maxmemory) !== '0';
  const cause = [
    lacksFile ? `Redis has appendonly no. ${settings.appendonly ? TURN_ON : `Turn on ${HOSTED}`}` : flushRisk(settings),
    evicts && `Redis has maxmemory-policy ${policy}, which can evict a whole store. Set it to noeviction`,
  ]
    .filter(Boolean)
    .join('. ');
  return cause ? { cause, isLossy: lacksFile || evicts } : undefined;
}

function flushRisk({ appendfsync, 'no-appendfsync-on-rewrite': pauses }: Settings): string | false {
  if (appendfsync === 'everysec' || appendfsync === 'no')
    return `Redis has appendfsync ${appendfsync}. Set it to always`;
  return pauses === 'yes' && 'Redis has no-appendfsync-on-rewrite yes. Set it to no';
}
