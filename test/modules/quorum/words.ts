/** Quorums of tests that keep a list of words, on whole members in virtual time. */
import type { Cluster } from '../../../src/index.js';
import {
  createQuorum,
  type Quorum,
  type QuorumOptions,
  type ReplicatedMachine,
} from '../../../src/modules/quorum/index.js';
import type { Harness } from '../../support/cluster-harness.js';

/** A list to which words are added. */
class Words implements ReplicatedMachine<string, number, null, string[]> {
  words: string[] = [];
  apply(word: string): number {
    return this.words.push(word);
  }
  query(): string[] {
    return [...this.words];
  }
  snapshot(): unknown {
    return [...this.words];
  }
  restore(snapshot: unknown): void {
    this.words = [...(snapshot as string[])];
  }
}

export type WordsQuorum = Quorum<string, number, null, string[]>;
export type WordsMember = WordsQuorum & { machine: Words };

export async function quorumOf(
  harness: Harness,
  cluster: Cluster,
  options: Partial<QuorumOptions<string, number, null, string[]>> = {},
): Promise<WordsMember> {
  const machine = new Words();
  let draw = 1;
  const random = () => {
    draw = (draw * 16807) % 2147483647;
    return draw / 2147483647;
  };
  const quorum = await createQuorum(cluster, {
    name: 'words',
    voters: ['m0', 'm1', 'm2'],
    machine,
    leaseMs: 1000,
    clock: harness.clock,
    random,
    ...options,
  });
  return Object.assign(quorum, { machine });
}

export const leaderOf = (quorums: readonly WordsMember[]) => quorums.find((quorum) => quorum.isLeader());

/** A quorum at each of these members, when one of them leads. */
export async function led(
  harness: Harness,
  members: readonly Cluster[],
  options: (i: number) => Parameters<typeof quorumOf>[2] = () => ({}),
): Promise<{ quorums: WordsMember[]; leader: WordsMember }> {
  const quorums: WordsMember[] = [];
  for (const [i, member] of members.entries()) quorums.push(await quorumOf(harness, member, options(i)));
  await harness.until(() => leaderOf(quorums) !== undefined, 3000);
  return { quorums, leader: leaderOf(quorums) as WordsMember };
}
