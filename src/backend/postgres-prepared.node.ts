/** Prepared statements for a direct connection, with a fallback for proxies that look direct but refuse them. */
import { createHash } from 'node:crypto';
import type { Client } from 'pg';
import { codeOf } from './adapter.node.js';
import type { Hints } from './backend.js';
import type { Row } from './postgres-table.node.js';

/**
 * @internal SQL expressions that set up the session. A prepared statement keeps its plan, and one that was made for a
 * small table would go on scanning all of it. A disabled scan that cannot be avoided would start the JIT compiler.
 */
export const PLANNER_SETTINGS = ['enable_seqscan', 'enable_bitmapscan', 'jit']
  .map((name) => `case when current_setting('${name}', true) = 'on' then set_config('${name}', 'off', false) end`)
  .join(', ');

/** Errors that an unnamed statement would get too: data, transactions, a missing table, resources, locks, shutdown. */
const ORDINARY = /^(2[235]|3F|40|42P01|5[357])/;

/** @internal Returns a function that runs statements prepared, and unnamed after the first refusal. */
export function preparing(client: Client, hints: Hints = {}): (text: string, values: unknown[]) => Promise<Row[]> {
  const names = new Map<string, string>();
  let isRefused = hints.skipsPreparing;
  // The cause may have been an outage, so a later connection tries again.
  hints.skipsPreparing = false;
  return async (text, values) => {
    if (isRefused) return (await client.query<Row>(text, values)).rows;
    // If a proxy shares sessions, a name must mean the same statement for all its clients.
    const name = names.get(text) ?? `isogossip_${createHash('sha256').update(text).digest('hex').slice(0, 32)}`;
    try {
      const { rows } = await client.query<Row>({ name, text, values });
      names.set(text, name);
      return rows;
    } catch (error) {
      if (ORDINARY.test(codeOf(error))) throw error;
      // A proxy may refuse by closing the connection.
      hints.skipsPreparing = names.size === 0;
      // Only the server's own error tells that the statement had no effect.
      if (!(error as { severity?: string }).severity) throw error;
      isRefused = true;
      const { rows } = await client.query<Row>(text, values);
      hints.skipsPreparing = false;
      return rows;
    }
  };
}
