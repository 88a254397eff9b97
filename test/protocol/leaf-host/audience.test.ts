/** Which leaves of a gateway receive a message, tested without a gateway. */
import { expect, test } from 'vitest';
import { isFor, type Listener } from '../../../src/protocol/leaf-host/audience.js';
import { fakeContext } from '../../support/fake-context.js';
import { idOf } from '../../support/one-core.js';

const leaf = (change: Partial<Listener> = {}): Listener => ({
  id: idOf(2),
  record: { tags: ['page'] },
  sees: undefined,
  receives: undefined,
  ...change,
});

test('filters messages by type, tag and visible sender', () => {
  const core = fakeContext([1, 2], {});
  const message = { origin: idOf(1), tag: '', messageType: 200, payload: new Uint8Array() };
  expect(isFor(core, message)(leaf())).toBe(true);
  expect(isFor(core, { ...message, origin: idOf(2) })(leaf())).toBe(false);
  expect(isFor(core, { ...message, tag: 'page' })(leaf())).toBe(true);
  expect(isFor(core, { ...message, tag: 'server' })(leaf())).toBe(false);
  expect(isFor(core, message)(leaf({ sees: (id) => id !== idOf(1) }))).toBe(false);
  expect(core.counted).toEqual([]);
  expect(isFor(core, message)(leaf({ receives: new Set([201]) }))).toBe(false);
  expect(core.counted).toEqual(['leafMessagesWithheld']);
});
