/** One history: somebody says many things to a cluster, and goes. */
import { type Role, speaker } from './speakers.js';
import { World } from './world.js';

const UTTERANCES = 400;

/** Whom servers may come to know and hear: nobody new; pages; everybody; the Go peer. */
const MAY: Record<Role, RegExp> = {
  'a stranger': /^$/,
  'a page': /by a gateway|of wss:/,
  'a member': /./,
  'a Go peer': /^go v1$|^\d+ of/,
};

/** @returns what is wrong afterwards. */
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
