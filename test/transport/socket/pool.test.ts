/** When the pool lets a frame take the direct write of a connection. */
import { expect, test } from 'vitest';
import type { TcpConnection } from '../../../src/transport/socket/connection.node.js';
import { Pool } from '../../../src/transport/socket/pool.node.js';

const FRAME = Uint8Array.of(1);

test('after a failed redial, frames take the path that dials', async () => {
  const connection = { usable: true, write: async () => {}, writeNow: async () => {} } as unknown as TcpConnection;
  let dials = 0;
  const pool = new Pool(async () => {
    if (dials++ > 0) throw new Error('no route');
    return connection;
  });
  await pool.send('peer', FRAME);
  expect(pool.writeNow('peer', FRAME)).toBeDefined();
  pool.renew('peer');
  await new Promise(setImmediate);
  expect(dials).toBe(2);
  expect(pool.writeNow('peer', FRAME)).toBeUndefined();
});
