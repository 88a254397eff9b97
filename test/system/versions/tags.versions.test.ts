/** Hidden tags and revisions, in a cluster that includes a member of the release. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { REVISION } from '../../../src/base/features.js';
import { type Cluster, type ClusterOptions, defineRequest } from '../../../src/index.js';
import type { MemberRow } from '../../../src/protocol/membership/row.js';
import { untilEvent } from '../../support/contract/until.js';
import { describeReleases, today, type Version } from './versions.js';

const byNumber = defineRequest<string, string>(130);
const byName = defineRequest<string, string>('echo');

async function start(version: Version, options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', ...options });
  onTestFinished(() => cluster.close());
  cluster.handle(byNumber, ({ data }) => data);
  return cluster;
}

/** Lets members join in turn, each through the one before. */
async function chain(...members: Cluster[]): Promise<void> {
  for (const [i, member] of members.slice(1).entries()) await member.join(members[i]?.address);
  await untilEvent(members, 'all see all', () => members.every((one) => one.members().length === members.length));
}

await describeReleases('hidden tags', (released) => {
  test('a member with 64 tags serves both versions', async () => {
    const tags = Array.from({ length: 64 }, (_, i) => `tag-${i}`);
    const [fresh, full, old] = [await start(today), await start(today, { tags }), await start(released)];
    full.handle(byName, ({ data }) => data);
    await chain(fresh, full, old);
    expect(old.member(full.id)?.tags).toEqual(tags);
    expect(await old.request(full.id, byNumber, 'a')).toBe('a');
    expect(await full.request(old.id, byNumber, 'b')).toBe('b');
    expect(await fresh.request(full.id, byName, 'c')).toBe('c');
  });

  test('the revision of a member with 64 tags passes an old seed', async () => {
    const tags = Array.from({ length: 64 }, (_, i) => `tag-${i}`);
    const [full, old, fresh] = [await start(today, { tags }), await start(released), await start(today)];
    full.handle(byName, ({ data }) => data);
    await chain(full, old, fresh);
    await vi.waitFor(async () => expect(await fresh.request(full.id, byName, 'a')).toBe('a'), 3000);
  });

  test('the release passes on a later revision', async () => {
    const [later, old, fresh] = [await start(today), await start(released), await start(today)];
    const self = later.shell.core.self as MemberRow;
    self.traits = { ...self.traits, revision: REVISION + 1 };
    later.handle(byName, ({ data }) => data);
    await chain(later, old, fresh);
    expect(fresh.shell.core.members.get(later.id)).toMatchObject({ revision: REVISION + 1, tags: [] });
    expect(await old.request(later.id, byName, 'a')).toBe('a');
  });
});
