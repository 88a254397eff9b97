/** `isVacant` on a system that lets any address be bound, as macOS does beside a wildcard listener. */
import { expect, test, vi } from 'vitest';
import { createIsVacant } from '../../src/transport/vacant.node.js';

vi.mock('../../src/transport/socket/dial.node.js', () => ({
  async dialTcp({ port }: { port: number }) {
    if (port !== 1) throw new Error('refused');
    return { on: () => ({ destroy() {} }) };
  },
  listenTcp: async () => ({ async close() {} }),
}));

test.each([
  ['127.0.0.1:2', true],
  ['127.0.0.1:1', false],
  ['[2001:db8::77]:2', false],
])('%s is vacant: %s, although it can be bound', async (address, expected) => {
  expect(await createIsVacant()(address)).toBe(expected);
});
