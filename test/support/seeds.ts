/**
 * Runs before each test file and makes randomness repeatable: fast-check, `Math.random` and `crypto.getRandomValues`
 * follow the seed of the run. The last two restart for each test, from its name, so a test draws the same numbers alone
 * as among others. Child processes are not affected.
 */
import * as fc from 'fast-check';
import { beforeEach } from 'vitest';
import { Random } from '../../src/protocol/random.js';
import { RUN_SEED, seedOf } from './effort.js';

function reseed(name: string): void {
  const numbers = new Random(seedOf(`numbers ${name}`));
  Math.random = () => numbers.unit();

  const words = new Random(seedOf(`bytes ${name}`));
  crypto.getRandomValues = (array) => {
    // The real one checks the argument.
    Object.getPrototypeOf(crypto).getRandomValues.call(crypto, array);
    const { buffer, byteOffset, byteLength } = array as ArrayBufferView;
    const bytes = new Uint8Array(buffer, byteOffset, byteLength);
    for (let i = 0; i < byteLength; i++) bytes[i] = words.uint32();
    return array;
  };
}

fc.configureGlobal({ seed: RUN_SEED });
reseed('');
beforeEach(({ task }) => reseed(task.fullTestName ?? task.name));
