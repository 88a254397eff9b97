/** Runs a simulation with each way of broadcasts. By default, one that broadcasts early or rarely would use only the tree. */
import { expect } from 'vitest';
import { OneHop } from '../../../src/protocol/broadcast/one-hop.js';
import type { seeded } from './seeded.js';

type Test = ReturnType<typeof seeded>;

/** Replaces methods for one run. A spy would retain the arguments of every call. */
async function patched(methods: Partial<OneHop>, run: () => void | Promise<void>): Promise<void> {
  const { isWarm, send } = OneHop.prototype;
  Object.assign(OneHop.prototype, methods);
  try {
    await run();
  } finally {
    Object.assign(OneHop.prototype, { isWarm, send });
  }
}

/** Declares tests in which every broadcast uses the tree. */
export function inTree(test: Test): Test {
  return (name, seeds, run) => test(name, seeds, (seed) => patched({ isWarm: () => false }, () => run(seed)));
}

/** Declares tests in which the broadcasts of new members, and rare ones, take one hop too. Each seed must use it. */
function inOneHop(test: Test): Test {
  return (name, seeds, run) =>
    test(`${name}, in one hop`, seeds, async (seed) => {
      const original = OneHop.prototype.send;
      let uses = 0;
      const send: OneHop['send'] = function (this: OneHop, messages, causes) {
        uses++;
        original.call(this, messages, causes);
      };
      await patched({ isWarm: () => true, send }, () => run(seed));
      expect(uses, 'broadcasts in one hop').toBeGreaterThan(0);
    });
}

/** Declares each test twice. */
export function bothWays(test: Test): Test {
  return (...declaration) => {
    inTree(test)(...declaration);
    inOneHop(test)(...declaration);
  };
}
