/** Broadcasts in a cluster where released members relay for today's. */
import { setTimeout } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { type Cluster, defineMessage } from '../../../src/index.js';
import { OneHop } from '../../../src/protocol/broadcast/one-hop.js';
import { upTo } from '../../support/sim/cluster.js';
import { describeReleases, today, type Version } from './versions.js';

const numbered = defineMessage<{ n: number; pad: Uint8Array }>(129);
const COUNT = 60;

async function start(version: Version, seed?: Cluster): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const member = await version['.'].createCluster({ transport });
  onTestFinished(() => member.close());
  if (seed) await member.join(seed.address);
  return member;
}

function listen(member: Cluster): number[] {
  const numbers: number[] = [];
  member.on(numbered, ({ data }) => void numbers.push(data.n));
  return numbers;
}

await describeReleases('broadcasts beside released members', (released) => {
  test('all sizes arrive once everywhere, without a gap', async () => {
    const members: Cluster[] = [];
    for (const version of [today, released, released, today, released, today])
      members.push(await start(version, members[0]));
    await vi.waitFor(() => expect(members.map((one) => one.members().length)).toEqual(members.map(() => 6)), 20_000);
    const heard = members.map(listen);
    const all = Array.from({ length: COUNT }, (_, n) => n);
    for (const n of all) await members[n % 2]?.broadcast(numbered, { n, pad: new Uint8Array(n % 7 ? 10 : 200_000) });
    const sorted = () => heard.map((numbers) => [...numbers].sort((a, b) => a - b));
    await vi.waitFor(() => expect(sorted()).toEqual(members.map((_, i) => all.filter((n) => n % 2 !== i))), 20_000);
    expect(members.map((one) => one.stats().broadcastGaps ?? 0)).toEqual(members.map(() => 0));
  }, 60_000);

  test('one hop continues beside a released member', async () => {
    // Otherwise new members would use the tree for 5 s.
    const isWarm = vi.spyOn(OneHop.prototype, 'isWarm').mockReturnValue(true);
    onTestFinished(() => isWarm.mockRestore());
    const sender = await start(today);
    const others = [await start(today, sender), await start(today, sender)];
    const heard = others.map(listen);
    let count = 0;
    const inOneHop = () => sender.stats().broadcastsInOneHop ?? 0;
    const send = async () => {
      await sender.broadcast(numbered, { n: count++, pad: new Uint8Array(10) });
      await setTimeout(20);
    };
    const untilOneHop = async () => {
      for (const before = inOneHop(); inOneHop() === before;) await send();
    };
    await vi.waitFor(() => expect(others.map((one) => one.members().length)).toEqual([3, 3]), 20_000);
    await untilOneHop();

    // It joins through another member, so the sender may not know it yet.
    const old = await start(released, others[0]);
    const heardByOld = listen(old);
    const first = count;
    while (!sender.member(old.id)) await send();
    for (let n = 0; n < 10; n++) await send();
    await untilOneHop();
    await vi.waitFor(() => expect(new Set(heardByOld)).toEqual(new Set(upTo(count, first))), 20_000);

    await old.leave();
    await untilOneHop();
    await vi.waitFor(() => expect(heard).toEqual([upTo(count), upTo(count)]), 20_000);
  }, 60_000);
});
