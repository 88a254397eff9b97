/** The id cache never returns another member's id. */
import { expect, test } from 'vitest';
import { memberIdFromBytes } from '../../../src/base/member-id.js';
import { idReader } from '../../../src/cluster/framing/ids.js';

test('ids that share a slot stay distinct', () => {
  const readId = idReader(4);
  // They differ in the last four bytes alone.
  const ids = Array.from({ length: 300 }, (_, i) =>
    Uint8Array.from({ length: 20 }, (_, k) => (k < 12 ? 7 : (i * (k + 3)) & 255)),
  );
  for (const bytes of [...ids, ...ids]) {
    for (const at of [0, 4]) {
      expect(readId(bytes, at)).toBe(memberIdFromBytes(bytes, at));
      expect(readId(bytes, at)).toBe(memberIdFromBytes(bytes, at));
    }
  }
});
