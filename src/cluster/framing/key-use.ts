/** Warns before a key has encrypted more packets or blocks than its cipher allows. */
import { errorMessage } from '../../base/errors.js';
import type { Cluster } from '../cluster.js';

/**
 * Warns when half of that limit is used up, and again when all of it is. A member knows only its own count, and assumes
 * that each other member has encrypted as many.
 */
export function watchKey(cluster: Cluster): void {
  /**
   * Source: guess. A member that sends 100,000 packets a second uses 3 % of AES-GCM's lowest limit in this time, if it
   * is alone.
   */
  const LOOK_MS = 600_000;
  const { core, options } = cluster.shell;
  const { cipher, clock } = options;
  const { sealsMax } = cipher ?? {};
  if (!cipher || !sealsMax) return;
  let halvesReported = 0;
  let cancel = () => {};
  const check = () => {
    // Leaves do not encrypt; their gateways do.
    const sealers = [...core.members.all()].filter(({ state, via }) => state === 'alive' && !via);
    const packetsMax = (sealers.some(({ dialect }) => dialect === 'v1') && cipher.randomSealsMax) || sealsMax;
    const { blocksMax = Number.POSITIVE_INFINITY } = cipher;
    const { sealed = 0, blocks = 0 } = cipher.keyring;
    const [own, max, unit] =
      blocks / blocksMax > sealed / packetsMax ? [blocks, blocksMax, 'blocks'] : [sealed, packetsMax, 'packets'];
    const used = own * sealers.length;
    const halves = Math.min(2, Math.floor((2 * used) / max));
    if (halves > halvesReported) {
      cluster.logger.warn(
        `rotate the cluster's key: it has encrypted about ${used} ${unit}, and ${cipher.name} is safe for ${max}`,
      );
    }
    // A new key starts at 0. The estimate also changes when members come and go, which must not repeat a warning.
    halvesReported = used < max / 4 ? 0 : Math.max(halves, halvesReported);
  };
  const look = () => {
    try {
      check();
    } catch (error) {
      cluster.logger.error("could not read the cipher's keyring", { error: errorMessage(error) });
    }
    cancel = clock.schedule(LOOK_MS, look);
  };
  cancel = clock.schedule(LOOK_MS, look);
  cluster.closed.addEventListener('abort', () => cancel());
}
