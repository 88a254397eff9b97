/** Subscribers that enter a channel which their hub already serves, and at once resume at any hub. */
import { expect } from 'vitest';
import type { Position, PresenceChange, Subscriber } from '../../../../src/subscriptions/port.js';
import { seeded } from '../../../support/sim/seeded.js';
import { type Server, World } from './world.js';

const each = seeded(5);

class Visitor {
  readonly received = new Set<string>();
  readonly present = new Set<string>();
  /** The messages that were published before it was ready. */
  earlier: Set<string> | undefined;
  gaps = 0;

  /** @param moves - it loses its connection when it is ready, while all servers publish. */
  constructor(
    private readonly world: World,
    readonly name: string,
    public server: Server,
    private readonly moves = false,
  ) {
    this.#attach();
  }

  #attach(position?: Position): void {
    const { world, server, name } = this;
    const presence = (changes: readonly PresenceChange[]) => {
      for (const { key, state } of changes) this.present[state ? 'add' : 'delete'](key);
    };
    const subscriber: Subscriber = {
      ...{ channel: 'room', sender: name, user: name, reads: true, watches: true, presence, ended: () => {} },
      message: ({ payload }) => this.received.add(String.fromCharCode(...payload)),
      gap: () => this.gaps++,
      ready: (first, list) => {
        this.present.clear();
        presence(list);
        if (position) return;
        this.earlier = new Set(world.sent.keys());
        world.after(0, () => publishAll(world));
        if (!this.moves) return;
        server.hub.detach(subscriber, true);
        this.server = world.pick(world.serving) as Server;
        world.after(world.random.below(500), () => this.#attach(first));
      },
    };
    server.hub.attach(subscriber, { position, presence: Uint8Array.of(1) });
  }

  get lost(): string[] {
    return [...this.world.sent.keys()].filter((text) => !this.earlier?.has(text) && !this.received.has(text));
  }
}

function publishAll(world: World): void {
  for (const server of world.serving) server.publish('room');
}

/** Four servers, of which the first serves the channel. */
function setUp(seed: number) {
  const world = new World(seed);
  const [home, other] = [world.start(), world.start(), world.start(), world.start()];
  world.advance(3000);
  const resident = new Visitor(world, 'resident', home);
  world.advance(3000);
  return { world, home, other, resident };
}

/** Lets pairs of visitors enter right after each disturbance. */
function visit(seed: number, disturb: (world: World, server: Server) => void): Visitor[] {
  const { world, resident } = setUp(seed);
  const visitors = [resident];
  for (let round = 0; round < 6; round++) {
    const server = world.pick(world.serving) as Server;
    disturb(world, server);
    for (const moves of [false, true]) {
      world.advance(world.random.below(round % 2 ? 10 : 400));
      if (world.random.below(2)) server.publish('room');
      visitors.push(new Visitor(world, `v${visitors.length}`, server, moves));
    }
    world.advance(world.random.below(4000));
  }
  world.advance(60_000);
  const names = new Set(visitors.map(({ name }) => name));
  for (const { name, present } of visitors) expect(present, `presence at ${name}`).toEqual(names);
  return visitors;
}

each('joins beside starting servers have no loss or gap', 30, (seed) => {
  const visitors = visit(seed, (world) => world.random.below(2) && world.start());
  for (const { name, lost, gaps } of visitors) expect([lost, gaps], name).toEqual([[], 0]);
});

each('joins beside broken links lose nothing without a gap', 30, (seed) => {
  const visitors = visit(seed, (world, server) => {
    const dice = world.random.below(10);
    if (dice === 0) server.losesFrame = true;
    else world.partition(server, world.pick(world.serving) as Server, world.random.below(dice === 1 ? 25_000 : 2500));
  });
  for (const { name, lost, gaps } of visitors) if (gaps === 0) expect(lost, name).toEqual([]);
});

each('a resume delivers nothing from before the join', 20, (seed) => {
  const { world, home, other, resident } = setUp(seed);
  // The resident has each message before the visitor enters. The next test has a silent server.
  world.latency = () => world.random.unit() * 8;
  world.hasDirect = false;
  for (const publisher of [home, other]) {
    world.advance(3000);
    publisher.publish('room');
    world.advance(20);
    const old = [...resident.received];
    const visitor = new Visitor(world, publisher.name, home, true);
    world.advance(3000);
    expect([old.filter((text) => visitor.received.has(text)), visitor.lost, visitor.gaps]).toEqual([[], [], 0]);
  }
});

each('a silent server causes no loss and no old message', 20, (seed) => {
  const { world, home, other } = setUp(seed);
  for (const server of world.serving) world.partition(other, server, 1000);
  // As when it meets a server whose clock is ahead.
  home.hub.mesh.clock.observe(home.hub.mesh.clock.next() + 60e6);
  home.publish('room');
  const old = [...world.sent.keys()];
  const visitors = [false, true].map((moves) => new Visitor(world, `${moves}`, home, moves));
  world.advance(3000);
  for (const { earlier } of visitors) expect(earlier).toBeDefined();
  world.advance(5000);
  for (const { lost, gaps, received } of visitors)
    expect([lost, gaps, old.filter((text) => received.has(text))]).toEqual([[], 0, []]);
});
