/** Several named clusters on one network, whose processes crash and reuse each other's addresses. */
import { expect } from 'vitest';
import { Random } from '../../src/protocol/random.js';
import { createSimulation, type Delivery, type Simulation } from '../../src/testing/index.js';
import { seeded } from '../support/sim/seeded.js';

const test = seeded();
const NAMES = ['shop', 'mail', 'bank'] as const;

/** A network whose members join the cluster of their name, and are replaced at random. */
class World {
  readonly sim: Simulation;
  readonly random: Random;
  /** By member. */
  readonly names: string[] = [];

  constructor(seed: number, size: number) {
    this.random = new Random(seed);
    const onDelivery = ({ to, data }: Delivery) => expect(data).toBe(this.names[to]);
    this.sim = createSimulation({ seed, preset: 'local', network: { delayMs: 1, loss: 0.02 }, onDelivery });
    for (let i = 0; i < size; i++) {
      this.names.push(NAMES[i % NAMES.length] as string);
      this.sim.addMember({ clusterName: this.names[i] as string });
      this.joinOwn(i);
    }
  }

  others(member: number): number[] {
    return this.sim.running().filter((other) => other !== member && this.names[other] === this.names[member]);
  }

  joinOwn(member: number): void {
    const [through] = this.random.sample(this.others(member), 1);
    if (through !== undefined) this.sim.join(member, through);
  }

  /** Ends two processes, and starts two others at their addresses, in any cluster. */
  replace(): void {
    const ended = this.random.sample(this.sim.running(), 2);
    const addresses = ended.map((one) => this.sim.address(one));
    if (this.random.below(2) === 0) addresses.reverse();
    for (const one of ended) this.sim.crash(one, 'silent');
    this.sim.run(this.random.below(3000));
    for (const address of addresses) {
      const name = NAMES[this.random.below(NAMES.length)] as string;
      this.names.push(name);
      this.joinOwn(this.sim.addMember({ address, clusterName: name }));
    }
  }
}

test('named clusters stay separate when addresses are reused', 20, (seed) => {
  const world = new World(seed, 9);
  const { sim, names } = world;
  sim.run(2000);
  for (let step = 0; step < 8; step++) {
    world.replace();
    sim.run(world.random.below(5000));
    for (const member of sim.running()) sim.broadcast(member, names[member]);
    sim.run(100);
  }
  sim.run(120_000);
  for (const member of sim.running()) {
    const seen = sim.running().filter((other) => other !== member && sim.state(member, other) === 'alive');
    for (const other of seen) expect(names[other]).toBe(names[member]);
  }
});
