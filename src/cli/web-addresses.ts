/** Finds out what is behind the WebSocket URLs that the operator's commands are given. */
import { sleep } from '../base/deadline.js';
import { PLATFORM_CLOCK } from '../base/io-clock.js';
import type { Transport } from '../index.js';
import { withMembersPath } from '../server/members-path.js';
import { processAt } from '../server/process-at.node.js';
import { platformWebSocket } from '../transport/websocket/client.js';

/** The wait for a gateway's first message. Source: guess, a few round trips. */
const HELLO_MS = 1000;
const HELLO_BYTES_MAX = 4096;
/** The most addresses behind a name that are asked. */
const REQUESTED_MAX = 8;

/**
 * A URL without a path means the members path at a server of `startServer`, and `/` at other members. A plain
 * GET tells them apart. A WebSocket at the wrong path would make the member log a warning.
 */
export async function completeUrls(
  join: readonly string[],
  transport: Transport,
  timeoutMs: number,
): Promise<string[]> {
  const complete = async (address: string): Promise<string[]> => {
    const url = withMembersPath(address);
    if (url === address) return [address];
    const done = new AbortController();
    const request = async (): Promise<string[]> => {
      const found = (await transport.lookup?.(url)) ?? [url];
      const process = await Promise.any(found.slice(0, REQUESTED_MAX).map((one) => processAt(one, done.signal)));
      return [process === null ? address : url];
    };
    const known = await sleep(PLATFORM_CLOCK, timeoutMs, { work: request() }).catch(() => undefined);
    done.abort();
    // Without a response, the command tries both and reports why they fail.
    return known ?? [url, address];
  };
  return (await Promise.all(join.map(complete))).flat();
}

/** Whether a URL is a gateway's. Its first message has no address, unlike a member's. Never rejects. */
export async function isGateway(address: string): Promise<boolean> {
  if (!/^(ws|http)s?:\/\//i.test(address)) return false;
  try {
    const socket = new (await platformWebSocket(HELLO_BYTES_MAX))(address.replace(/^http/i, 'ws'));
    const work = new Promise<boolean>((resolve) => {
      socket.addEventListener('message', ({ data }) => resolve(String(data).startsWith('isogossip 1 -')));
      socket.addEventListener('error', () => resolve(false));
    });
    const found = await sleep(PLATFORM_CLOCK, HELLO_MS, { work });
    socket.close();
    socket.terminate?.();
    return found === true;
  } catch {
    return false;
  }
}
