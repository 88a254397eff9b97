/**
 * The Postgres adapter. Entries, records and logs are rows of one table, a stored format. Each command is one
 * statement that names the table's schema. Only a direct connection prepares any, so a pooler in transaction mode works.
 */
import { randomUUID } from 'node:crypto';
import { codeOf, driverError, type Fix, oneAtATime, PASSWORD_FIX, storedName } from './adapter.node.js';
import { type Backend, type ConnectOptions, type Database, REGISTERED_MAX, RefusedError } from './backend.js';
import { BINDING_FIX } from './postgres-binding.node.js';
import { connectClient, type PostgresDriver } from './postgres-client.node.js';
import { APPEND, postgresLogs } from './postgres-log.node.js';
import { channelOf, fromPayloads, toPayloads } from './postgres-notify.node.js';
import { PLANNER_SETTINGS, preparing } from './postgres-prepared.node.js';
import { type Choice, hidesRows, NOW_MS, type Row, type Statement, Tables, tableIn } from './postgres-table.node.js';
import { reuseTails } from './record-tails.node.js';
import type { ServerUrl } from './url.node.js';

/** What a statement needs. With `nothing`, a missing table counts as empty. */
type Needs = 'nothing' | 'table' | 'records' | 'logs';

/** The table or its schema is missing. */
const MISSING = ['42P01', '3F000'];
/** The statement was rolled back. That happens if the database's default isolation is above `read committed`. */
const NOT_SERIALIZABLE = '40001';
const ATTEMPTS_MAX = 10;

const FIXES: readonly Fix[] = [
  BINDING_FIX,
  [/^28P01|password|authentication failed/i, PASSWORD_FIX],
  [/^3D000|no such database/, 'Create the database, or correct its name in the URL'],
  [/read-only/, 'Use the URL of the primary server, with a role that may write'],
  [/does not support SSL/, 'Turn TLS on at the server, or use sslmode=prefer'],
  [/^28000|SSL required/, "Check the URL's user and sslmode, and the server's pg_hba.conf"],
  [/^53300/, 'Raise the connection limit, or use smaller pools. Each replica and CLI command needs up to two'],
  [/^55P03/, 'End the transaction that locks the table isogossip, or bring back the synchronous standby'],
  [/^42703/, 'Another table has the name isogossip. Rename it, or add schema=NAME to the URL'],
];

/** The settings that lose acknowledged writes when they are off. The role or the URL may set the second. */
const SAVING = ['fsync', 'synchronous_commit'];
/** Only Neon has this setting. It always runs with `fsync=off`, because its storage servers save the writes. */
const NEON = 'neon.timeline_id';

/** Whether a row ends with a tail. The arguments are placeholders. */
const hasTail = (length: string, hash: string) =>
  `encode(sha256(convert_to(right(value, ${length}), 'UTF8')), 'hex') = ${hash}`;

/** @internal */
export function createPostgresBackend(url: ServerUrl, driver: PostgresDriver): Backend {
  return { label: url.label, hasRelay: true, connect: (options) => connect(url, driver, options) };
}

async function connect(url: ServerUrl, driver: PostgresDriver, options: ConnectOptions): Promise<Database> {
  const cluster = storedName(options.clusterName);
  const fail = (error: unknown): never => {
    throw driverError(error, url.password, FIXES);
  };
  const lost = (error: unknown) => options.lost(driverError(error, url.password, FIXES));
  const open = () => connectClient(driver, url, options.signal, lost, options.warn).catch(fail);

  const client = await open();
  const inOrder = oneAtATime();
  const query = async (text: string, values?: unknown[]) => (await client.query<Row>(text, values)).rows;

  // A statement that waits for a lock outlives its client, so each retry would take one more of the server's
  // connections. A pooler reports another process id, and would pass the settings on to the application's sessions.
  const rows = await query(
    `select quote_ident(current_user) as role, current_setting('transaction_read_only') as readonly,
    to_regprocedure('pg_catalog.sha256(bytea)')::text as sha256,
    case when pg_backend_pid()::text = $1
    then concat(set_config('lock_timeout', '3s', false), ${PLANNER_SETTINGS}) end as direct`,
    [(client as { processID?: number }).processID],
  ).catch(fail);
  if (rows[0]?.readonly === 'on') fail(new Error('the database is a standby, or read-only'));
  const queryPrepared = rows[0]?.direct ? preparing(client, options.hints) : query;
  const tables = new Tables(query, cluster, String(rows[0]?.role), url.parameters.get('schema') || 'public');
  let choice: Choice | undefined;

  /** @returns `undefined` if the statement has to run again, with a new choice. */
  async function attempt(statement: Statement, values: unknown[], needs: Needs): Promise<Row[] | undefined> {
    const isNew = !choice;
    choice ??= await tables.choose();
    if (!choice) return needs === 'nothing' ? [] : void (await tables.create());
    const { schema, conflict, hasLeftovers, allowsLogs } = choice;
    const isExempt = needs === 'logs' && allowsLogs;
    const isGuarded = needs === 'records' || (needs === 'logs' && !isExempt);
    if (isGuarded && isNew && conflict) throw new RefusedError(conflict);
    if (isGuarded && hasLeftovers) return void (await tables.removeLeftovers());
    const text = statement(tableIn(schema), isExempt ? 'false' : choice.outdated);
    // The others work on ranges of rows, for which a kept plan becomes slow as the table grows.
    const isByKey = needs === 'records' || statement === APPEND;
    const found = await (isByKey ? queryPrepared : query)(text, [cluster, ...values]);
    if (found[0]?.hidden === 'true') throw new Error(`row-level security hides the rows of ${tableIn(schema)}`);
    return found[0]?.outdated === 'true' && (isGuarded || !isNew) ? undefined : found;
  }

  async function retry(statement: Statement, values: unknown[], needs: Needs): Promise<Row[]> {
    for (let count = 1; ; count++) {
      try {
        const found = await attempt(statement, values, needs);
        if (found) return found;
        if (count >= ATTEMPTS_MAX) throw new Error('the tables named isogossip keep changing');
        choice = undefined;
      } catch (error) {
        if (error instanceof RefusedError) throw error;
        const isMissing = MISSING.includes(codeOf(error));
        if (isMissing) choice = undefined;
        // All writers of a log compete for one row. The timeout of the call limits these retries.
        if (codeOf(error) === NOT_SERIALIZABLE || (isMissing && count < ATTEMPTS_MAX)) continue;
        throw driverError(error, url.password, [[/^(42501|3F000)|row-level security/, tables.rightsFix()], ...FIXES]);
      }
    }
  }

  const run: typeof retry = (...args) => inOrder(() => retry(...args));

  /** Returns the matching rows, or one row of nulls. */
  function select(columns: string, condition: string, values: unknown[], needs: Needs): Promise<Row[]> {
    return run(
      (table, outdated) => `select ${columns}, (${hidesRows(table)})::text as hidden, ${outdated}::text as outdated
      from (select) one left join ${table} on cluster = $1 and ${condition}`,
      values,
      needs,
    );
  }

  // Postgres has SHA-256 since version 11.
  const records = reuseTails(rows[0]?.sha256 ? 'sha256' : undefined, {
    async read(name, known, tail) {
      // The first character tells whether the tail is omitted. A second column would compute the hash again.
      const [row] = await select(
        `${NOW_MS} as now, version, case when version = $3 then null
        ${tail ? `when ${hasTail('$4', '$5')} then '1' || left(value, -$4)` : ''} else '0' || value end as value`,
        "kind = 'record' and name = $2",
        [storedName(name), known, ...(tail ? [tail.length, tail.hash] : [])],
        'records',
      );
      const omitsTail = row?.value?.[0] === '1';
      return { nowMs: Number(row?.now), version: row?.version ?? undefined, value: row?.value?.slice(1), omitsTail };
    },
    async write(name, expected, value, tail) {
      const values = [storedName(name), value, randomUUID()];
      const [row] = await (expected === undefined
        ? run(
            (table, outdated) => `insert into ${table} (cluster, kind, name, value, version)
            select $1::text, 'record', $2, $3, $4 where not ${outdated} on conflict do nothing returning version`,
            values,
            'records',
          )
        : run(
            (table, outdated) => `update ${table} set value = $3 ${tail ? '|| right(value, $6)' : ''}, version = $4
            where cluster = $1 and kind = 'record' and name = $2 and version = $5 and not ${outdated}
            ${tail ? `and ${hasTail('$6', '$7')}` : ''} returning version`,
            [...values, expected, ...(tail ? [tail.length, tail.hash] : [])],
            'records',
          ));
      return row?.version ?? undefined;
    },
  });

  return {
    async register({ id, address }, ttlMs) {
      if (ttlMs === 0) {
        await run(
          (table) => `delete from ${table} where cluster = $1 and kind = 'member' and name = $2`,
          [id],
          'nothing',
        );
        return undefined;
      }
      await run(
        (table, outdated) => `with expired as (delete from ${table} where (cluster, kind, name) in (
          select cluster, kind, name from ${table}
          where cluster = $1 and kind = 'member' and name <> $2 and expires < now() for update skip locked))
        insert into ${table} (cluster, kind, name, value, expires)
        values ($1, 'member', $2, $3, now() + $4::float8 * interval '1 millisecond')
        on conflict (cluster, kind, name) do update set value = excluded.value, expires = excluded.expires
        returning ${outdated}::text as outdated`,
        [id, address, ttlMs],
        'table',
      );
      return choice?.conflict;
    },
    async registered() {
      const live = `kind = 'member' and expires > now() order by expires desc limit ${REGISTERED_MAX}`;
      const found = await select('name, value', live, [], 'nothing');
      return found.flatMap(({ name, value }) => (name ? [{ id: name, address: String(value) }] : []));
    },
    ...records,
    ...postgresLogs((statement, values) => run(statement, values, 'logs')),
    async checkSaving() {
      const columns = [...SAVING, NEON].map((name) => `current_setting('${name}', true) as "${name}"`);
      const [row] = await inOrder(() => query(`select ${columns.join(', ')}`)).catch((): Row[] => []);
      const off = SAVING.filter((name) => row?.[name] === 'off' && !(name === 'fsync' && row[NEON]));
      const cause = off.map((name) => `Postgres has ${name}=off. Set it to on`).join('. ');
      return cause ? { cause, isLossy: false } : undefined;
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
      await inOrder(() => queryPrepared(text, toPayloads(messages))).catch(fail);
    },
  };
}
