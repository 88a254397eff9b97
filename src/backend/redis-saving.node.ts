/** Asks Redis whether it saves and keeps every write. Hosted servers often forbid `CONFIG`, and some also `INFO`. */
import type { Redis } from 'ioredis';

/**
 * @internal Connects and closes `client`. It must serve nothing else, because a proxy may close the connection, or stay
 * silent, after a command that it does not know.
 * @returns the settings that lose writes, with their fixes. `undefined` if there are none, or Redis does not tell.
 */
export async function checkSaving(client: Redis, signal: AbortSignal): Promise<string | undefined> {
  const close = () => {
    signal.removeEventListener('abort', close);
    client.disconnect();
    client.stream?.destroy();
  };
  signal.addEventListener('abort', close);
  client.on('error', () => {}).on('connect', () => client.stream.on('error', () => {}));
  const causes = await lossySettings(client).catch(() => []);
  close();
  return causes.filter(Boolean).join('. ') || undefined;
}

async function lossySettings(client: Redis): Promise<(string | false)[]> {
  await client.connect();
  // `INFO` goes first, so that its result is kept if `CONFIG` ends the connection.
  const info = await client.info().catch(() => '');
  const field = (name: string) => new RegExp(`^${name}:(\\S+)`, 'm').exec(info)?.[1];
  const get = async (name: string) => ((await client.config('GET', name).catch(() => [])) as string[])[1];

  async function appending(): Promise<string | false> {
    const fix = 'Set appendonly yes and appendfsync always';
    if (field('aof_enabled') === '0' || (await get('appendonly')) === 'no') return `Redis has appendonly no. ${fix}`;
    const fsync = await get('appendfsync');
    if (fsync === 'everysec' || fsync === 'no') return `Redis has appendfsync ${fsync}. ${fix}`;
    const pauses = (await get('no-appendfsync-on-rewrite')) === 'yes';
    return pauses && 'Redis has no-appendfsync-on-rewrite yes. Set it to no';
  }

  async function evicting(): Promise<string | false> {
    const policy = field('maxmemory_policy') ?? (await get('maxmemory-policy'));
    if (!policy?.startsWith('allkeys-') || (field('maxmemory') ?? (await get('maxmemory'))) === '0') return false;
    return `Redis has maxmemory-policy ${policy}, which can evict a whole store. Set it to noeviction`;
  }

  return [await appending(), await evicting()];
}
