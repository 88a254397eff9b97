/** Which connection the pool closes when it needs a slot. */
import { expect, test } from 'vitest';
import type { TcpConnection } from '../../../src/transport/socket/connection.node.js';
import { Pool } from '../../../src/transport/socket/pool.node.js';

/** A pool that has sent to these addresses in this order. */
async function usedPool(...addresses: string[]) {
  const ended: string[] = [];
  const pool = new Pool(async (address) => {
    const end = () => ended.push(address);
    return { usable: true, quiet: true, write: async () => {}, replace() {}, end } as unknown as TcpConnection;
  });
  for (const address of addresses) await pool.send(address, Uint8Array.of(1));
  return { pool, ended };
}

test('a renewed connection keeps its place in the order', async () => {
  const { pool, ended } = await usedPool('a', 'b', 'c');
  pool.renew('b');
  await new Promise(setImmediate);
  while (pool.evict(new Set()));
  expect(ended).toEqual(['a', 'b', 'c']);
});

test('a connection with queued frames is not evicted', async () => {
  const { pool, ended } = await usedPool('a', 'b');
  while (pool.evict(new Set(['a'])));
  expect(ended).toEqual(['b']);
});

test('a connection that is opening or writing is not evicted', async () => {
  const ended: string[] = [];
  const pool = new Pool(async (address) => {
    if (address === 'opening') await new Promise(() => {});
    const end = () => ended.push(address);
    return { usable: true, quiet: address === 'idle', write: async () => {}, end } as unknown as TcpConnection;
  });
  void pool.send('opening', Uint8Array.of(1));
  for (const address of ['writing', 'idle']) await pool.send(address, Uint8Array.of(1));
  expect([pool.evict(new Set()), pool.evict(new Set())]).toEqual([true, false]);
  expect(ended).toEqual(['idle']);
});
