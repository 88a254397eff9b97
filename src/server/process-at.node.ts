/** Asks which process serves a members path. Servers and the CLI share this. */
import { DirectFetch } from '../transport/http/direct-fetch.node.js';
import { PROCESS_HEADER } from './members-path.js';

/**
 * Asks which process serves a WebSocket URL, over a new connection that avoids a proxy, as those of members do.
 * @returns `null` if the response is not that of a server's members path. It rejects if there is no response.
 */
export async function processAt(url: string, signal: AbortSignal): Promise<string | null> {
  const response = await new DirectFetch().fetch(url.replace(/^ws/i, 'http'), {
    headers: { connection: 'close' },
    redirect: 'manual',
    signal,
  });
  await response.body?.cancel();
  return response.headers.get(PROCESS_HEADER);
}
