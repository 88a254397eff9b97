/**
 * Chooses and creates a cluster's table in Postgres. Unless the URL names a schema, that is the private table if it has
 * the cluster's rows, or else the public one if it exists. A cluster must never use the records of both, so each
 * statement on a record also checks that the choice still holds. A private table with row-level security was created for
 * a URL that names its schema, possibly by another application with the same cluster name. So it never replaces the
 * public one.
 */
import { codeOf } from './adapter.node.js';

/** @internal */
export type Row = Record<string, string | null>;
/** @internal Builds a statement whose first parameter is the cluster. `outdated` is that of a {@link Choice}. */
export type Statement = (table: string, outdated: string) => string;
type Query = (text: string, values?: unknown[]) => Promise<Row[]>;

/** @internal */
export interface Choice {
  readonly schema: string;
  /** An SQL condition under which the records may not be used without choosing again. `$1` is the cluster. */
  readonly outdated: string;
  /** Why the records may not be used now. */
  readonly conflict?: string;
  /** The public table has rows of replicas that have stopped. */
  readonly hasLeftovers?: boolean;
  /** Logs may be used although records may not, because the other table has none. */
  readonly allowsLogs?: boolean;
}

const PRIVATE = 'isogossip';
const PUBLIC = 'public';
const COLUMNS =
  '(cluster text, kind text, name text, value text not null, version text, expires timestamptz, ' +
  'primary key (cluster, kind, name))';
/** The key of the advisory lock for creating a table: "isogossi" in ASCII. All releases must use the same. */
const CREATE_LOCK = "x'69736f676f737369'::bigint";
/** Another replica has just created the schema, the table, its row type or their catalog entries. */
const CREATED_TWICE = ['42P06', '42P07', '42710', '23505'];
const TWO_TABLES =
  'this cluster uses the table isogossip.isogossip, but a replica is registered in public.isogossip, so locks and ' +
  'jobs stop here until it is gone. Stop that replica, or add ?schema=isogossip to its URL';
const STRANDED_LOGS =
  'this cluster has durable stores in public.isogossip, and also rows in isogossip.isogossip. Give all replicas the ' +
  "same URL, and delete the cluster's rows from the table that is outdated";
const IS_LOG = "kind like 'log/%'";

/** @internal */
export const NOW_MS = 'floor(extract(epoch from clock_timestamp()) * 1000)::text';

/** @internal */
export const tableIn = (schema: string): string => `"${schema}".isogossip`;

/** `to_regclass` would fail for a role that may not use the schema. */
const inCatalog = (schema: string) => `pg_tables where schemaname = '${schema}' and tablename = 'isogossip'`;
const exists = (schema: string) => `exists (select from ${inCatalog(schema)})`;
const UNSECURED_EXISTS = `exists (select from ${inCatalog(PRIVATE)} and not rowsecurity)`;
const hasRows = (schema: string, condition = 'true') =>
  `exists (select from ${tableIn(schema)} where cluster = $1 and ${condition})`;
const mayHaveRows = (schema: string) => `(${hasRows(schema)} or ${hidesRows(tableIn(schema))})`;
const secure = (schema: string) => `alter table ${tableIn(schema)} enable row level security;`;
const createSecured = (schema: string) => `create table ${tableIn(schema)} ${COLUMNS}; ${secure(schema)}`;

/** @internal An expression for whether row-level security may hide rows from this role, which causes no error. */
export function hidesRows(table: string): string {
  return `row_security_active('${table}'::regclass) and (
    select bool_and(polpermissive) and bool_or(polcmd = '*' and pg_get_expr(polqual, polrelid) = 'true')
    from pg_policy where polrelid = '${table}'::regclass
    and exists (select from unnest(polroles) id where case id when 0 then true else pg_has_role(id, 'usage') end)
  ) is not true`;
}

/** Each statement must see what the lock's previous holder has created, whatever the default isolation. */
const CREATE_EITHER = `set transaction isolation level read committed; select pg_advisory_xact_lock(${CREATE_LOCK});
  do $$ begin
    if ${exists(PRIVATE)} or ${exists(PUBLIC)} then return; end if;
    if not exists (select from pg_namespace where nspname = '${PRIVATE}') then create schema ${PRIVATE}; end if;
    create table ${tableIn(PRIVATE)} ${COLUMNS};
  exception when insufficient_privilege then ${createSecured(PUBLIC)}
  end $$`;

/** @internal The tables as one connection sees them. Methods reject with the driver's errors. */
export class Tables {
  /** The schema of the latest choice. */
  #schema: string | undefined;
  /** The latest search found no table. */
  #isMissing = false;

  /** @param named - the URL's schema, which is `public` by default. */
  constructor(
    private readonly query: Query,
    private readonly cluster: string,
    private readonly role: string,
    private readonly named: string,
  ) {}

  /** How to let the role use a table without owning it. An existing private table may have row-level security. */
  rightsFix(known = this.#schema): string {
    const { role } = this;
    // As in `create`, the first table is the private one, without row-level security.
    const isFirst = !known && this.#isMissing && this.named === PUBLIC;
    const schema = known ?? (isFirst ? PRIVATE : this.named);
    const table = tableIn(schema);
    const policy = ` drop policy if exists ${role} on ${table}; create policy ${role} on ${table} to ${role} using (true);`;
    return (
      `As an administrator, run: create schema if not exists "${schema}"; create table if not exists ${table} ${COLUMNS}; ` +
      `${isFirst || known === PRIVATE ? '' : `${secure(schema)} `}grant usage on schema "${schema}" to ${role}; ` +
      `grant select, insert, update, delete on ${table} to ${role};${isFirst ? '' : policy}`
    );
  }

  /** @returns `undefined` if there is no table. */
  async choose(): Promise<Choice | undefined> {
    const choice = await (this.named === PUBLIC ? this.#chooseEither() : this.#findNamed());
    this.#schema = choice?.schema ?? this.#schema;
    this.#isMissing = !choice;
    return choice;
  }

  /** A public table that was dropped while in use returns there, because other replicas may still use it. */
  async create(): Promise<void> {
    const mayChoose = this.named === PUBLIC && this.#schema !== PUBLIC;
    // Statements in one query are one transaction.
    await this.query(mayChoose ? CREATE_EITHER : createSecured(this.named)).catch((error) => {
      if (!CREATED_TWICE.includes(codeOf(error))) throw error;
    });
  }

  /**
   * Deletes the cluster's public rows, so that only one table has its records. A private record that is older than its
   * public one goes too: it has lower tokens, and lacks that one's holders and firings.
   */
  async removeLeftovers(): Promise<void> {
    const term = (row: string) => `substring(${row}.value from '"term":([0-9]+)')::numeric`;
    await this.query(
      `with stray as (delete from ${tableIn(PUBLIC)}
        where cluster = $1 and not ${hasRows(PUBLIC, `(expires > now() or ${IS_LOG})`)} returning *)
      delete from ${tableIn(PRIVATE)} own using stray
      where (own.cluster, own.kind, own.name) = ($1, stray.kind, stray.name) and ${term('stray')} > ${term('own')}`,
      [this.cluster],
    );
  }

  async #findNamed(): Promise<Choice | undefined> {
    const [found] = await this.query(`select from ${inCatalog(this.named)}`);
    return found && { schema: this.named, outdated: 'false' };
  }

  async #chooseEither(): Promise<Choice | undefined> {
    const found = await this.query(
      "select schemaname, rowsecurity::text from pg_tables where tablename = 'isogossip' and schemaname in ($1, $2)",
      [PRIVATE, PUBLIC],
    );
    const [own, shared] = [PRIVATE, PUBLIC].map((schema) => found.find(({ schemaname }) => schemaname === schema));
    if (!shared) return own && { schema: PRIVATE, outdated: exists(PUBLIC) };
    if (own?.rowsecurity !== 'false') return { schema: PUBLIC, outdated: UNSECURED_EXISTS };

    const [inPrivate, inPublic] = [await this.#inspect(PRIVATE), await this.#inspect(PUBLIC)];
    if (inPrivate === 'empty') return { schema: PUBLIC, outdated: mayHaveRows(PRIVATE) };
    const blocked = { schema: PRIVATE, outdated: 'true' };
    // The next statement fails, and its error names the missing right.
    if (inPrivate === 'unreadable') return blocked;
    if (inPublic === 'empty') return { schema: PRIVATE, outdated: mayHaveRows(PUBLIC) };
    if (inPublic === 'logs') return { ...blocked, conflict: STRANDED_LOGS };
    if (inPublic === 'rows') return { ...blocked, hasLeftovers: true };
    if (inPublic === 'unreadable') {
      const cause = 'this role cannot read public.isogossip, where other replicas may hold the same locks';
      return {
        ...blocked,
        conflict: `${cause}. If none does, add ?schema=isogossip to the URL. ${this.rightsFix(PUBLIC)}`,
      };
    }
    return { ...blocked, conflict: TWO_TABLES, allowsLogs: true };
  }

  /** What a table has of this cluster. `live`: a member whose entry has not expired. */
  async #inspect(schema: string): Promise<'unreadable' | 'logs' | 'live' | 'rows' | 'empty'> {
    try {
      const [row] = await this.query(
        `select case when ${hidesRows(tableIn(schema))} then 'unreadable' when ${hasRows(schema, IS_LOG)} then 'logs'
        when ${hasRows(schema, 'expires > now()')} then 'live' when ${hasRows(schema)} then 'rows' else 'empty' end as state`,
        [this.cluster],
      );
      return row?.state as 'empty';
    } catch (error) {
      if (codeOf(error) === '42501') return 'unreadable';
      throw error;
    }
  }
}
