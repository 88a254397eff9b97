/** A first sync between today's replica and one of the release. */
import { expect, test } from 'vitest';
import { firstSync } from '../../modules/store/first-sync.js';
import { releasedReplica } from './released-replica.js';
import { describeReleases } from './versions.js';

await describeReleases('a first sync', () => {
  test('works in both directions, also on bad links', { timeout: 180_000 }, () => {
    const released = releasedReplica();
    for (const side of [{ source: released }, { target: released }]) {
      expect(firstSync({ keys: 6000, ...side })).toMatchObject({ keys: 6000, inFlightMax: 4 });
      expect(firstSync({ keys: 6000, loss: 0.1, jitterMs: 300, ...side }).keys).toBe(6000);
      expect(firstSync({ keys: 3000, bytesPerS: 6000, ...side })).toMatchObject({ keys: 3000, failed: 0 });
    }
  });
});
