/** Which broadcasts a welcome names, and the limits of that list. */
import { expect, test } from 'vitest';
import { pack } from '../../../src/protocol/broadcast/bundle.js';
import type { Held } from '../../../src/protocol/broadcast/message-cache.js';
import type { GatewayContext, Withholds } from '../../../src/protocol/leaf-host/gateway-context.js';
import { OmittedBroadcasts } from '../../../src/protocol/leaf-host/omitted.js';

function setUp(withholds?: Withholds) {
  const cache = { lostMs: 0, since: () => [] };
  const core = {
    nowMs: 10_000,
    members: { get: (id: string) => (id === 'gone' ? undefined : { sinceMs: 0 }) },
    tree: { cache },
  };
  const omitted = new OmittedBroadcasts(core as unknown as GatewayContext, withholds);
  return {
    evict(fields: Partial<Held>, types = [200]) {
      const bundle = pack(types.map((messageType) => ({ messageType, payload: new Uint8Array(1) })));
      omitted.evicted({ origin: 'a', messageId: 10n, tag: '', atMs: 1000, ...bundle, ...fields } as Held);
    },
    list(receives?: Set<number>) {
      const leaf = { id: 'leaf', record: { tags: [] }, sees: undefined, receives };
      const isUntagged = ({ tag }: { tag: string }) => tag === '';
      const hadTags = { surely: isUntagged, possibly: isUntagged };
      return omitted.list(leaf, { replayed: new Map(), cut: [], direct: [], hadTags }, 0, 1e6);
    },
  };
}

test('names only the types that a leaf may receive', () => {
  const { evict, list } = setUp(({ messageType }) => (messageType === 202 ? 'refused' : undefined));
  evict({}, [200, 200, 201, 202]);
  expect(list().latest).toEqual([{ origin: 'a', messageId: 12n, ageMs: 9000 }]);
  expect(list(new Set([200])).latest).toEqual([{ origin: 'a', messageId: 11n, ageMs: 9000 }]);
});

test('too many senders make the list incomplete', () => {
  const { evict, list } = setUp();
  for (let atMs = 1; atMs <= 1030; atMs++) evict({ origin: `${atMs}`, atMs });
  expect([list().latest.length, list().unknownMs]).toEqual([1024, 6]);
});

test('too many tags make the list incomplete', () => {
  const { evict, list } = setUp();
  for (let atMs = 1; atMs <= 4100; atMs++) evict({ tag: `${atMs}`, atMs });
  expect(list()).toEqual({ latest: [], unknownMs: 4, skippedMs: -Infinity });
});

test('a broadcast of a removed sender makes the list incomplete', () => {
  const { evict, list } = setUp();
  evict({ origin: 'gone', atMs: 7 });
  expect(list()).toEqual({ latest: [], unknownMs: 7, skippedMs: -Infinity });
});
