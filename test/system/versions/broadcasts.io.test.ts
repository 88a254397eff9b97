/** Broadcasts in a cluster where released members relay for today's. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { type Cluster, defineMessage } from '../../../src/index.js';
import { describeReleases, today } from './versions.js';

const numbered = defineMessage<{ n: number; pad: Uint8Array }>(129);
const COUNT = 60;

await describeReleases('broadcasts beside released members', (released) => {
  test('all sizes arrive once everywhere, without a gap', async () => {
    const members: Cluster[] = [];
    for (const version of [today, released, released, today, released, today]) {
      const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
      const member = await version['.'].createCluster({ transport });
      onTestFinished(() => member.close());
      if (members[0]) await member.join(members[0].address);
      members.push(member);
    }
    await vi.waitFor(() => expect(members.map((one) => one.members().length)).toEqual(members.map(() => 6)), 20_000);
    const heard = members.map((member) => {
      const numbers: number[] = [];
      member.on(numbered, ({ data }) => void numbers.push(data.n));
      return numbers;
    });
    const all = Array.from({ length: COUNT }, (_, n) => n);
    for (const n of all) await members[n % 2]?.broadcast(numbered, { n, pad: new Uint8Array(n % 7 ? 10 : 200_000) });
    const sorted = () => heard.map((numbers) => [...numbers].sort((a, b) => a - b));
    await vi.waitFor(() => expect(sorted()).toEqual(members.map((_, i) => all.filter((n) => n % 2 !== i))), 20_000);
    expect(members.map((one) => one.stats().broadcastGaps ?? 0)).toEqual(members.map(() => 0));
  }, 60_000);
});
