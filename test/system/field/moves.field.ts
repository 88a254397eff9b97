/** A host's address changes while its member runs, as with a roaming laptop or a new lease. */
import { once } from 'node:events';
import { expect } from 'vitest';
import { test } from './field.js';

test('a member continues at the new address of its host', async ({ field }) => {
  const first = await field.start({ bind: `:${field.port}` });
  const join = [`${first.host.address}:${field.port}`];
  const members = [first, ...(await Promise.all([1, 2, 3].map(() => field.start({ join, bind: `:${field.port}` }))))];
  await field.agree(members, 20_000);
  for (const [i, { host, name }] of members.slice(0, 2).entries()) {
    const address = `10.77.255.${1 + i}`;
    field.tell(`the machine of ${name} is at ${address} now`);
    const change = `ip addr flush dev eth0 && ip addr add ${address}/16 dev eth0`;
    const [code] = await once(host.spawn(['sh', '-c', change]), 'close');
    expect(code).toBe(0);
    await field.pause(5);
    await field.agree(members, 20_000);
    await field.talk(members, 20_000);
  }
});
