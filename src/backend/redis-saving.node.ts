/** Asks Redis whether it saves every write. Hosted servers often forbid `CONFIG`, and some also `INFO`. */
import type { Redis } from 'ioredis';

/**
 * @internal Connects and closes `client`. It must serve nothing else, because a proxy may close the connection, or stay
 * silent, after a command that it does not know.
 * @returns the setting that loses writes, with the fix. `undefined` if there is none, or Redis does not tell.
 */
export async function checkSaving(client: Redis, signal: AbortSignal): Promise<string | undefined> {
  const close = () => {
    signal.removeEventListener('abort', close);
    client.disconnect();
    client.stream?.destroy();
  };
  signal.addEventListener('abort', close);
  client.on('error', () => {}).on('connect', () => client.stream.on('error', () => {}));
  const setting = await lossySetting(client).catch(() => undefined);
  close();
  return setting && `Redis has ${setting}. Set appendonly yes and appendfsync always`;
}

async function lossySetting(client: Redis): Promise<string | undefined> {
  const get = async (name: string) => ((await client.config('GET', name)) as string[])[1];
  await client.connect();
  const info = await client.info('persistence').catch(() => '');
  if (/^aof_enabled:0/m.test(info) || (await get('appendonly')) === 'no') return 'appendonly no';
  const fsync = await get('appendfsync');
  return fsync === 'everysec' || fsync === 'no' ? `appendfsync ${fsync}` : undefined;
}
