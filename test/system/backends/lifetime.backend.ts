/** A member with a backend ends with its script, and survives a hot reload. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { commandOf, KEY, RUNTIMES } from '../../support/chat/chat.js';
import { endAll, Program } from '../../support/io/program.js';
import { connect, KINDS, newName, type Running } from './kinds.js';

afterEach(endAll);

describe.for(KINDS)('$name', (kind) => {
  let database: Running;
  beforeAll(async () => {
    database = await kind.start();
  });
  afterAll(() => database.close());

  test.for(RUNTIMES)('a script takes a lock, leaves and exits on %s', async (runtime) => {
    const name = newName();
    const [command, ...args] = await commandOf(runtime);
    if (runtime === 'Deno' && !kind.isServer) args.push('--allow-write');
    const variables = { ISOGOSSIP_BACKEND: database.url, ISOGOSSIP_KEY: KEY, ISOGOSSIP_CLUSTER_NAME: name };
    const script = new Program(command, [...args, 'test/system/backends/lifetime.mjs'], variables);
    const id = await script.prints(/^locked by (\S+), the same after a reload: true$/m);
    const { registered } = await connect(database.url, name);
    expect(await registered()).toMatchObject([{ id }]);
    script.type('leave');
    expect(await script.ended).toBe(0);
    expect(await registered()).toEqual([]);
    expect(script.printed).not.toContain('error');
  });
});
