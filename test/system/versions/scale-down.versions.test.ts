/** Six processes scale down to three, again and again. Each of the leavers broadcasts, leaves and exits at once. */
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { endAll, Program } from '../../support/io/program.js';
import { describeReleases, packageOf, today, type Version } from './versions.js';

/** The soak runs twenty. */
const ROUNDS = Number(process.env.ROUNDS ?? 6);
const TIMEOUT_MS = 400_000;

afterEach(endAll);

function start(version: Version, ...seeds: string[]): Program {
  const dist = pathToFileURL(`${packageOf(version) ?? '.'}/dist/`);
  const entries = [`${dist}index.node.js`, `${dist}server/server.node.js`];
  return new Program(process.execPath, ['test/system/versions/scale-down-member.mjs', ...entries, ...seeds]);
}

const addressOf = (member: Program | undefined) => (member as Program).prints(/address (.+)\n/);
const allReceive = (members: Program[], text: string) =>
  Promise.all(members.map((member) => member.prints(new RegExp(`received ${text}\\.`))));

/** @param first - the version of the first three members. Those of the release stay to the end. */
async function scaleDown(first: Version): Promise<void> {
  const members = [start(first)];
  for (let round = 0; round < ROUNDS; round++) {
    const seed = await addressOf(members[0]);
    while (members.length < 6) members.push(start(members.length < 3 ? first : today, seed));
    // These broadcasts prune the tree. Before that, every link is eager.
    for (const [n, member] of members.entries()) {
      member.type(`greet hello-${round}-${n}`);
      const others = members.filter((other) => other !== member);
      await allReceive(others, `hello-${round}-${n}`);
    }
    await sleep(300);
    const leavers = members.splice(first === today ? round % 4 : 3, 3);
    for (const [n, leaver] of leavers.entries()) {
      leaver.type(`leave last-${round}-${n}`);
      if (round % 3 === 2) await leaver.ended;
    }
    for (const [n, leaver] of leavers.entries()) {
      expect(await leaver.ended).toBe(0);
      await allReceive(members, `last-${round}-${n}`);
    }
    for (const { printed } of [...members, ...leavers]) {
      expect(printed).not.toMatch(/^gap|may be lost/m);
      const received = printed.match(/^received .*/gm) ?? [];
      expect(new Set(received).size).toBe(received.length);
    }
  }
}

test('scaling down loses no last broadcast', () => scaleDown(today), TIMEOUT_MS);

await describeReleases('scaling down', (released) =>
  test('released members receive every last broadcast', () => scaleDown(released), TIMEOUT_MS),
);
