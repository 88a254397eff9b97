/**
 * Logs in the Postgres table. The rows of one have the kind `log/NAME`. An item's name is its number in 16 digits, and
 * the row with an empty name counts them. In the statements, `$2` is the kind, and `$3` and `$4` are a position or item.
 */
import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { LOG_PAGE } from '../modules/backend-logs.js';
import { storedName } from './adapter.node.js';
import { type Database, TRIM_ITEMS } from './backend.js';
import { hidesRows, NOW_MS, type Row, type Statement } from './postgres-table.node.js';

const IN_LOG = 'cluster = $1 and kind = $2';
const POSITION = "lpad($3, 16, '0')";
const hasPosition = (table: string) =>
  `exists (select from ${table} where ${IN_LOG} and name = ${POSITION} and version = $4)`;

/**
 * The lock on the counter's row makes items commit in the order of their numbers. A sequence would not. Deleting a log
 * during an append removes the counter and leaves that item, so the count continues after the last item.
 * @internal
 */
export const APPEND: Statement = (table, outdated) => `with counter as (
    insert into ${table} as counted (cluster, kind, name, value) select $1::text, $2::text, '', (coalesce((
      select name from ${table} where ${IN_LOG} and name > '' order by name desc limit 1), '0')::bigint + 1)::text
    where not ${outdated} on conflict (cluster, kind, name)
    do update set value = greatest(counted.value::bigint + 1, excluded.value::bigint)::text returning value),
  item as (insert into ${table} (cluster, kind, name, value, version)
    select $1, $2, lpad(value, 16, '0'), $3, $4 from counter)
  select (count(*) = 0)::text as outdated from counter`;

const READ: Statement = (
  table,
  outdated,
) => `select ${NOW_MS} as now, continues::text, name, version, value, total::text,
    (${hidesRows(table)})::text as hidden, ${outdated}::text as outdated
  from (select ${hasPosition(table)} as continues) one left join lateral (
    select name, version, value, sum(octet_length(value)) over (order by name) as total from ${table}
    where ${IN_LOG} and name > case when continues then ${POSITION} else '' end order by name limit ${LOG_PAGE.items}
  ) page on total - octet_length(value) < ${LOG_PAGE.bytes} order by name`;

/** Only the table that a position was read from has it, so the choice needs no check. Ordered locks cannot deadlock. */
const TRIM: Statement = (table) => `delete from ${table} where ${IN_LOG} and name = any(array(
    select name from ${table} where ${IN_LOG} and name > '' and name < ${POSITION} and ${hasPosition(table)}
    order by name limit ${TRIM_ITEMS} for update)) returning name`;

const kindOf = (name: string) => `log/${storedName(name)}`;

/** @internal */
export function postgresLogs(
  run: (statement: Statement, values: unknown[]) => Promise<Row[]>,
): Pick<Database, 'appendLog' | 'readLog' | 'trimLog'> {
  return {
    async appendLog(name, bytes) {
      await run(APPEND, [kindOf(name), Buffer.from(bytes).toString('base64'), randomUUID()]);
    },
    async readLog(name, after) {
      const rows = await run(READ, [kindOf(name), after?.number, after?.id]);
      const items = rows.flatMap(({ name, version, value }) =>
        name ? { number: Number(name), id: version ?? '', bytes: Buffer.from(String(value), 'base64') } : [],
      );
      const { now, continues, total } = rows.at(-1) as Row;
      const hasMore = items.length === LOG_PAGE.items || Number(total) >= LOG_PAGE.bytes;
      return { nowMs: Number(now), continues: continues === 'true', items, hasMore };
    },
    trimLog: async (name, { number, id }) => (await run(TRIM, [kindOf(name), number, id])).length === TRIM_ITEMS,
  };
}
