/** Which newly listed addresses a leaving replica reports, if none of them responds. */
import { expect, test, vi } from 'vitest';
import { Newcomers } from '../../../src/modules/store/newcomers.js';
import { Harness } from '../../support/cluster-harness.js';

const OWN = '10.0.0.1:7946';
const LEFT = '10.0.0.2:7946';
const RESPONDED = '10.0.0.3:7946';

test.each([
  ['a new address is reported', '10.0.0.9:7946', true],
  ['an address of another family is ignored', '[fd00::2]:7946', false],
  ['the address of a former member is ignored', LEFT, false],
  ['an address that has responded is ignored', RESPONDED, false],
])('%s', async (_, address, isReported) => {
  const h = new Harness();
  const cluster = await h.member({ transport: h.network.transport({ address: OWN }) });
  const other = await h.member({ transport: h.network.transport({ address: LEFT }) });
  await h.within(other.join(OWN), 1000);
  await h.within(other.leave(), 1000);
  vi.spyOn(cluster, 'join').mockReturnValue(new Promise(() => {}));
  const listed = [OWN];
  const host: Parameters<typeof Newcomers.of>[0] = {
    cluster,
    closed: cluster.closed,
    lookUp: async () => [...listed],
    seeds: {
      named: ['shop:7946'],
      listsMembers: () => true,
      responder: (_: string, at: string) => (at === RESPONDED ? other.id : undefined),
    } as never,
  };
  const newcomers = Newcomers.of(host);
  listed.push(address);
  expect(await h.within(Promise.resolve(newcomers.join(host)), 3000)).toEqual(isReported ? [address] : []);
});
