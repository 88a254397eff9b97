/** A first sync between today's replica and one of the release. */
import { expect, test } from 'vitest';
import { firstSync } from '../../modules/store/first-sync.js';
import { releasedReplica } from './released-replica.js';
import { describeReleases } from './versions.js';

await describeReleases('a first sync', () => {
  test('works in both directions, also on bad links', { timeout: 180_000 }, () => {
    const released = releasedReplica();
    for (const side of [{ source: released }, { target: released }]) {
      expect(firstSync({ keys: 6000, loss: 0.1, jitterMs: 300, ...side }).keys).toBe(6000);
      expect(firstSync({ keys: 3000, bytesPerS: 6000, ...side })).toMatchObject({ keys: 3000, failed: 0 });
    }
  });

  // Its `close()` waits for a download only while the latest request is incomplete.
  test('asks the release for one page at a time', { timeout: 180_000 }, () => {
    expect(firstSync({ keys: 6000, source: releasedReplica() })).toMatchObject({ keys: 6000, inFlightMax: 1 });
  });
});
