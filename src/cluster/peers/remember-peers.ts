/**
 * Saves the addresses of known members, so that a restarted member finds its cluster when no seed answers. The
 * addresses are only hints. An error of the storage is logged, and the member runs on.
 */
import { errorMessage } from '../../base/errors.js';
import type { ResolvedLogger } from '../../base/logger.js';
import { readAddresses } from '../../base/read-options.js';
import type { Cluster } from '../cluster.js';
import type { PeerMemory } from './peer-memory.js';

/** Passes the saved addresses to a member, and saves those that it discovers. */
export async function keepPeers(
  cluster: Cluster,
  making: PeerMemory | Promise<PeerMemory>,
  log: ResolvedLogger,
): Promise<void> {
  /** Enough addresses that some are still valid after a long downtime. Source: guess. */
  const PEERS_MAX = 32;
  /** The first save comes after this time. The pauses between saves then grow to the maximum. Source: guess. */
  const FIRST_MS = 2_000;
  const PAUSE_MS_MAX = 60_000;
  const { core, options } = cluster.shell;
  const { closed } = cluster;
  const memory = await making;
  let saved: readonly string[] = [];
  let isFailing = false;
  let pauseMs = FIRST_MS;
  let cancel = () => {};
  closed.addEventListener('abort', () => cancel());

  const attempt = async (work: () => Promise<void>) => {
    try {
      await work();
    } catch (error) {
      log.warn('could not read the remembered peers', { reason: errorMessage(error) });
    }
    if (!closed.aborted) cancel = options.clock.schedule(pauseMs, () => void attempt(save));
    pauseMs = Math.min(PAUSE_MS_MAX, pauseMs * 2);
  };
  const save = async () => {
    const now = core.contactPoints();
    // Addresses that are already saved stay first. Otherwise a large cluster would change the list each time.
    const list = [...new Set([...saved.filter((one) => now.includes(one)), ...now])].slice(0, PEERS_MAX);
    if (list.length === 0 || list.join() === saved.join()) return;
    try {
      await memory.save(list);
      saved = list;
      isFailing = false;
    } catch (error) {
      // A failure that persists, such as a full disk, is logged once.
      if (!isFailing) log.error('could not save the remembered peers', { reason: errorMessage(error) });
      isFailing = true;
    }
  };
  await attempt(async () => {
    saved = readAddresses(await memory.load());
    cluster.shell.input({ type: 'remember', addresses: saved });
  });
}
