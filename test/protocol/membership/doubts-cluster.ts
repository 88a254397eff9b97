/** The cluster of the tests of doubts. */
import type { Core } from '../../../src/protocol/member.js';
import { createSimulation, type SimulatedGatewayOptions, type SimulationOptions } from '../../../src/testing/index.js';
import { upTo } from '../../support/sim/cluster.js';

export const MINUTE_MS = 60_000;

interface Options extends Partial<SimulationOptions> {
  /** The first lookup. Default: the three servers. */
  listed?: string[];
  gateway?: SimulatedGatewayOptions;
}

/** Three servers behind the seed `app`, a leaf at the first, and a host `m3` that is down. */
export function start(seed: number, { listed = ['m0', 'm1', 'm2'], gateway, ...options }: Options = {}) {
  const dns = new Set(listed);
  const lookUp = (name: string) => (name === 'app' ? [...dns] : [name]);
  const sim = createSimulation({ seed, members: 4, lookUp, ...options });
  sim.crash(3, 'silent');
  sim.gateway(0, gateway);
  for (const member of upTo(3)) sim.join(member, 'app');
  const leaf = sim.addLeaf({ gateways: [0] });
  sim.run(10_000);
  /** The sender that each gap of a member names. */
  const gaps = (at: number) => sim.losses.filter((one) => one.at === at && one.kind === 'gap').map((one) => one.member);
  const core = (member: number) => sim.at(member).core as Core;
  const cutOff = (forMs = 40_000) => {
    sim.partition([[0, 1, 3, leaf], [2]]);
    sim.run(forMs);
  };
  /** Makes the first two servers see what the seed lists now. */
  const lookUpNow = () => {
    for (const member of [0, 1]) sim.join(member, 'app');
    sim.run(7000);
  };
  /** Starts a process with a new id, where a host was. */
  const replace = (member: number) => {
    const next = sim.addMember({ address: `m${member}` });
    sim.join(next, 0);
    return next;
  };
  return { sim, dns, leaf, gaps, core, cutOff, lookUpNow, replace };
}
