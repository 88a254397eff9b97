/**
 * The Postgres adapter. Entries and records are rows of one table, which is a stored format. Each command is one
 * unnamed statement, and names the table's schema, so it works through a pooler in transaction mode.
 */
import { randomUUID } from 'node:crypto';
import { codeOf, driverError, type Fix, oneAtATime, PASSWORD_FIX, storedName } from './adapter.node.js';
import { type Backend, type ConnectOptions, type Database, REGISTERED_MAX } from './backend.js';
import { connectClient, type PostgresDriver } from './postgres-client.node.js';
import { channelOf, fromPayloads, toPayloads } from './postgres-notify.node.js';
import type { ServerUrl } from './url.node.js';

type Row = Record<string, string | null>;

const COLUMNS =
  '(cluster text, kind text, name text, value text not null, version text, expires timestamptz, ' +
  'primary key (cluster, kind, name))';

const NO_TABLE = '42P01';
/** Another replica has just created the table, its row type or their catalog entries. */
const CREATED_TWICE = ['42P07', '42710', '23505'];
/** The statement was rolled back. That happens if the database's default isolation is above `read committed`. */
const NOT_SERIALIZABLE = '40001';
const ATTEMPTS_MAX = 10;

const FIXES: readonly Fix[] = [
  [/^28P01|password|authentication failed/i, PASSWORD_FIX],
  [/^3D000|no such database/, 'Create the database, or correct its name in the URL'],
  [/read-only/, 'Use the URL of the primary server, with a role that may write'],
  [/does not support SSL/, 'Turn TLS on at the server, or use sslmode=prefer'],
  [/^28000|SSL required/, "Check the URL's user and sslmode, and the server's pg_hba.conf"],
  [/^53300/, 'Raise the connection limit, or use smaller pools. Each replica and CLI command needs up to two'],
  [/^55P03/, 'End the transaction that locks the table isogossip, or bring back the synchronous standby'],
  [/^42703/, 'Another table has the name isogossip. Rename it, or add schema=NAME to the URL'],
];

/** @internal */
export function createPostgresBackend(url: ServerUrl, driver: PostgresDriver): Backend {
  return { label: url.label, hasRelay: true, connect: (options) => connect(url, driver, options) };
}

/** The statements that let a role use the table without owning it. */
function grants(schema: string, table: string, role: string): string {
  return (
    `create schema if not exists ${schema}; create table if not exists ${table} ${COLUMNS}; ` +
    `alter table ${table} enable row level security; grant usage on schema ${schema} to ${role}; ` +
    `grant select, insert, update, delete on ${table} to ${role}; ` +
    `drop policy if exists ${role} on ${table}; create policy ${role} on ${table} to ${role} using (true);`
  );
}

/** An expression for whether row-level security may hide rows from this role, which Postgres does without an error. */
function hidesRows(table: string): string {
  return `row_security_active('${table}'::regclass) and (
    select bool_and(polpermissive) and bool_or(polcmd = '*' and pg_get_expr(polqual, polrelid) = 'true')
    from pg_policy where polrelid = '${table}'::regclass
    and exists (select from unnest(polroles) id where case id when 0 then true else pg_has_role(id, 'usage') end)
  ) is not true`;
}

async function connect(url: ServerUrl, driver: PostgresDriver, options: ConnectOptions): Promise<Database> {
  const cluster = storedName(options.clusterName);
  const schema = `"${url.parameters.get('schema') || 'public'}"`;
  const table = `${schema}.isogossip`;
  const fixes = [...FIXES];
  const fail = (error: unknown): never => {
    throw driverError(error, url.password, fixes);
  };
  const lost = (error: unknown) => options.lost(driverError(error, url.password, fixes));
  const open = () => connectClient(driver, url, options.signal, lost).catch(fail);

  const client = await open();
  const inOrder = oneAtATime();
  const query = (text: string, values?: unknown[]) => inOrder(() => client.query<Row>(text, values));

  // A statement that waits for a lock outlives its client, so each retry would take one more of the server's connections.
  // A pooler reports another process id, and would pass the setting on to the application's sessions.
  const { rows } = await query(
    `select quote_ident(current_user) as role, current_setting('transaction_read_only') as readonly,
    case when pg_backend_pid()::text = $1 then set_config('lock_timeout', '3s', false) end`,
    [(client as { processID?: number }).processID],
  ).catch(fail);
  if (rows[0]?.readonly === 'on') fail(new Error('the database is a standby, or read-only'));
  fixes.unshift([
    /^(42501|3F000)|row-level security/,
    `As an administrator, run: ${grants(schema, table, String(rows[0]?.role))}`,
  ]);

  /** Runs a statement on the table, whose first parameter is the cluster. Without `creates`, a missing table is empty. */
  async function run(text: string, values: unknown[], creates = true): Promise<Row[]> {
    for (let attempt = 1; ; attempt++) {
      try {
        return (await query(text, [cluster, ...values])).rows;
      } catch (error) {
        const isMissing = [NO_TABLE, '3F000'].includes(codeOf(error));
        if (isMissing && !creates) return [];
        if (attempt === ATTEMPTS_MAX || !(isMissing || codeOf(error) === NOT_SERIALIZABLE)) fail(error);
        if (!isMissing) continue;
        // Statements in one query are one transaction.
        await query(`create table ${table} ${COLUMNS}; alter table ${table} enable row level security`).catch(
          (cause) => CREATED_TWICE.includes(codeOf(cause)) || fail(cause),
        );
      }
    }
  }

  /** Returns the matching rows, or one row of nulls. */
  async function select(columns: string, condition: string, values: unknown[], creates: boolean): Promise<Row[]> {
    const found = await run(
      `select ${columns}, (${hidesRows(table)})::text as hidden
      from (select) one left join ${table} on cluster = $1 and ${condition}`,
      values,
      creates,
    );
    if (found[0]?.hidden === 'true') fail(new Error(`row-level security hides the rows of ${table}`));
    return found;
  }

  return {
    async register({ id, address }, ttlMs) {
      if (ttlMs === 0) {
        await run(`delete from ${table} where cluster = $1 and kind = 'member' and name = $2`, [id], false);
        return;
      }
      await run(
        `with expired as (delete from ${table} where (cluster, kind, name) in (
          select cluster, kind, name from ${table}
          where cluster = $1 and kind = 'member' and name <> $2 and expires < now() for update skip locked))
        insert into ${table} (cluster, kind, name, value, expires)
        values ($1, 'member', $2, $3, now() + $4::float8 * interval '1 millisecond')
        on conflict (cluster, kind, name) do update set value = excluded.value, expires = excluded.expires`,
        [id, address, ttlMs],
      );
    },
    async registered() {
      const live = `kind = 'member' and expires > now() order by expires desc limit ${REGISTERED_MAX}`;
      const found = await select('name, value', live, [], false);
      return found.flatMap(({ name, value }) => (name ? [{ id: name, address: String(value) }] : []));
    },
    async read(name, known) {
      const [row] = await select(
        `floor(extract(epoch from clock_timestamp()) * 1000)::text as now, version,
        case when version is distinct from $3 then value end as value`,
        "kind = 'record' and name = $2",
        [storedName(name), known],
        true,
      );
      return { nowMs: Number(row?.now), version: row?.version ?? undefined, value: row?.value ?? undefined };
    },
    async write(name, expected, value) {
      const values = [storedName(name), value, randomUUID()];
      const [row] = await (expected === undefined
        ? run(
            `insert into ${table} (cluster, kind, name, value, version) values ($1, 'record', $2, $3, $4)
            on conflict do nothing returning version`,
            values,
          )
        : run(
            `update ${table} set value = $3, version = $4
            where cluster = $1 and kind = 'record' and name = $2 and version = $5 returning version`,
            [...values, expected],
          ));
      return row?.version ?? undefined;
    },
    async listen(name, bytesMax, receive) {
      const listener = await open();
      const channel = channelOf(name);
      const handle = fromPayloads(bytesMax, receive);
      listener.on('notification', (notice) => notice.channel === channel && handle(notice.payload ?? ''));
      await listener.query(`listen ${channel}`).catch(fail);
    },
    async publish(messages) {
      const text = 'select count(pg_notify(channel, payload)) from unnest($1::text[], $2::text[]) t(channel, payload)';
      await query(text, toPayloads(messages)).catch(fail);
    },
  };
}
