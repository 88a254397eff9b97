/** One history: a peer sends many fuzzed packets to a cluster, and disappears. */
import { type Role, speaker } from './speakers.js';
import { World } from './world.js';

const UTTERANCES = 400;

/** By role, whom the servers may admit and receive from: nobody new, pages, anyone, or the Go peer. */
const MAY: Record<Role, RegExp> = {
  'a stranger': /^$/,
  'a page': /by a gateway|of wss:/,
  'a member': /./,
  'a Go peer': /^go v1$|^\d+ of/,
};

/** Runs one history. @returns the problems found afterwards. */
export async function play(role: Role, seed: number, topic?: RegExp): Promise<string[]> {
  const lost: string[] = [];
  const note = (reason: unknown) => void lost.push(`unseen: ${reason instanceof Error ? reason.stack : reason}`);
  process.on('unhandledRejection', note);
  const world = new World(seed);
  try {
    await world.start();
    const one = await speaker(role, world, seed, topic);
    for (let i = 0; i < UTTERANCES; i++) {
      one.say();
      if (world.random.below(4) === 0) await world.clock.advance(world.random.below(100));
    }
    await world.clock.advance(100);
    await one.stop();
    const odd = new Set([...world.joined, ...world.heard].filter((line) => !MAY[role].test(line)));
    const troubles = await world.troubles({
      maySay: role === 'a member',
      mayWrite: role === 'a page' || role === 'a member',
    });
    return [...odd, ...troubles, ...lost];
  } finally {
    await world.close();
    process.off('unhandledRejection', note);
  }
}
