/** A store's file, written by Deno or Bun and read after a kill, by Node and by the restarted process. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { killTimeAndAgain } from '../../modules/store/killed-store.js';
import { built } from '../../support/io/built.js';
import { after, BUN, DENO } from './members-hosts.js';

const program = built(new URL('../../modules/store/file-member.ts', import.meta.url));

test.each([
  ['Deno', DENO],
  ['Bun', BUN],
])('a killed %s process loses no write reported as saved', async (_name, runtime) => {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-store-'));
  after(() => rm(folder, { recursive: true, force: true }));
  expect(await killTimeAndAgain(4, join(folder, 'kept.store'), [...runtime, program])).toBeGreaterThan(100);
});
