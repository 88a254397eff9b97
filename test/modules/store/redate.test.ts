import { expect, test, vi } from 'vitest';
import { Redating, type RedatingReplica } from '../../../src/modules/store/redate.js';

test('clock and writer stay when nothing is re-dated', () => {
  const replica = {
    table: { floor: 0, all: () => [] },
    seen: { through: () => 0 },
    vectors: { writer: 'a' },
    outbox: { resendDrafts() {}, replace() {} },
    acks: { replace() {} },
    aheadMs: () => 0,
    clock: { reset: vi.fn() },
    changeWriter: vi.fn(),
  };
  const sentThrough = 1000;
  new Redating(replica as unknown as RedatingReplica).run(new Map(), 0, sentThrough);
  expect(replica.clock.reset).toHaveBeenCalledWith(sentThrough);
  expect(replica.changeWriter).not.toHaveBeenCalled();
});
