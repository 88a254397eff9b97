/** Lock behaviour for members in any runtime: under a lock, they increment a number at the caller, with fencing tokens. */
import { type Cluster, defineRequest } from '../../../src/index.js';
import { createLocks, type Locks } from '../../../src/modules/lock/index.js';

/** Creates the member's locks. It votes if listed. */
export const lockStart = defineRequest<{ voters: string[] }, null>(140);
/** Increments `times` times. @returns the tokens used. */
export const lockAdd = defineRequest<{ times: number }, number[]>(141);
/** Reads or writes the receiver's number, with a token. */
const number = defineRequest<{ write: number | null; token: number }, number>(142);

/** @returns a function that closes the locks. */
export function takesPart(cluster: Cluster): () => Promise<void> {
  let locks: Locks | undefined;
  cluster.handle(lockStart, async ({ data: { voters } }) => {
    locks = await createLocks(cluster, { voters, sessionTtlMs: 5000, leaseMs: 500 });
    return null;
  });
  cluster.handle(lockAdd, async ({ data: { times }, from }) => {
    const tokens: number[] = [];
    for (let i = 0; i < times; i++) {
      await locks?.withLock('number', async (token) => {
        const read = await cluster.request(from.id, number, { write: null, token });
        await cluster.request(from.id, number, { write: read + 1, token });
        tokens.push(token);
      });
    }
    return tokens;
  });
  return async () => locks?.close();
}

/** Holds a number, and rejects tokens below the highest seen. @returns a function that reads it. */
export function keepsNumber(cluster: Cluster): () => number {
  let [value, highest] = [0, 0];
  cluster.handle(number, ({ data: { write, token } }) => {
    if (token < highest) throw new Error('the lock is another’s');
    highest = token;
    if (write !== null) value = write;
    return value;
  });
  return () => value;
}

/** Never responds to a read, so the caller keeps holding the lock. */
export function keepsWaiting(cluster: Cluster): void {
  cluster.handle(number, () => new Promise<never>(() => {}));
}
