/**
 * The interface between a member and the database that replicas share. An adapter only translates calls.
 * Timeouts, retries and reconnects are in `connection.ts`, where simulations run them.
 */
import type { LogPage, LogPosition } from '../modules/backend-logs.js';

/** A database for the option `backend`. Created by `postgresBackend` or `redisBackend`; its members are internal. */
export interface Backend {
  /**
   * Names the database in logs and errors, such as `postgres://db.example.com:5432/shop`. It contains no credentials.
   */
  readonly label: string;
  /** @internal Whether its `Database` has `listen` and `publish`. */
  readonly hasRelay: boolean;
  /** @internal The source of its URL, if that is a function. The label is then unknown until the first connect. */
  readonly provide?: BackendUrlProvider;
  /** @internal Opens the connection for commands. */
  connect(options: ConnectOptions): Promise<Database>;
}

/**
 * Returns the URL of Postgres or Redis with the current credentials. It is called each time that the member connects.
 * An exception, a missing URL, or another server, database, schema or `sslmode` is logged, and the call is repeated.
 */
export type BackendUrlProvider = () => string | undefined | PromiseLike<string | undefined>;

/** @internal The database has refused one call, and the connection still works. */
export class RefusedError extends Error {}

/** @internal What an adapter remembers from one connection of a member to the next. */
export interface Hints {
  skipsPreparing?: boolean;
}

/** @internal */
export interface ConnectOptions {
  /** Separates the entries and records of clusters. Any string, also an empty one. */
  readonly clusterName: string;
  /** Closes all sockets when it aborts, also silent ones and those that are still connecting. */
  readonly signal: AbortSignal;
  readonly hints?: Hints;
  /** Reports that a socket has failed or closed. */
  lost(error: Error): void;
  /** Reports a part of the URL that has no effect. It may be called on each connect. */
  readonly warn?: (text: string) => void;
  /** Names the fix for a mistake that would make this connect time out. */
  readonly ifSilent?: (fix: string) => void;
}

/** @internal A member's entry in the registry. */
export interface Registration {
  readonly id: string;
  readonly address: string;
}

/** @internal The result of reading a record. */
export interface Stored {
  /** The backend's wall clock, in Unix milliseconds. */
  readonly nowMs: number;
  /** Absent if there is no record. */
  readonly version?: string | undefined;
  /** Absent if there is no record, or if it still has the known version. */
  readonly value?: string | undefined;
  /** The database has restarted since the record was written, and may have lost later writes. It has a new version. */
  readonly isOutdated?: boolean;
}

/** @internal Settings with which a database can lose acknowledged writes. */
export interface SavingRisk {
  /** Names the settings and their fixes. */
  readonly cause: string;
  /** It loses them even if its host never fails, so durable stores refuse it. */
  readonly isLossy: boolean;
}

/** @internal Bytes for the listener with a name. */
export type RelayMessage = readonly [name: string, bytes: Uint8Array];

/**
 * @internal One connection, which never reconnects or repeats a command. Calls may overlap. After a rejection other
 * than {@link RefusedError}, it is closed and not used again. The message of an error names the cause and the fix, and
 * never contains the password.
 */
export interface Database {
  /**
   * Adds or renews an entry, which expires by the backend's clock. A `ttlMs` of 0 removes it.
   * @returns why records cannot be written now, if the adapter knows.
   */
  register(entry: Registration, ttlMs: number): Promise<string | undefined>;
  /**
   * The entries that have not expired, at most {@link REGISTERED_MAX}. It creates nothing, because the CLI calls it.
   */
  registered(): Promise<Registration[]>;
  /** @param known - a version whose value the caller has. */
  read(name: string, known: string | undefined): Promise<Stored>;
  /**
   * Replaces a record if it has the expected version, or creates it if none is expected and it is missing.
   * @returns its new version, which no write has had before. `undefined`: nothing was written, or that is unknown.
   */
  write(name: string, expected: string | undefined, value: string): Promise<string | undefined>;
  /** `Logs` has the contract of these three calls. */
  appendLog(name: string, bytes: Uint8Array): Promise<void>;
  /** An item that is missing between two others is left out, or has an empty id. */
  readLog(name: string, after: LogPosition | undefined): Promise<LogPage>;
  /** Deletes up to {@link TRIM_ITEMS} items. @returns whether more may be left to delete. */
  trimLog(name: string, before: LogPosition): Promise<boolean>;
  hasRoom?(bytes: number): Promise<boolean>;
  /**
   * Asks whether the database can lose acknowledged writes. Never rejects, and a refusal affects no other call.
   * @param stepMs - the timeout of each step.
   */
  checkSaving?(stepMs: number): Promise<SavingRisk | undefined>;
  /**
   * Opens a second connection, which receives the messages for a name. Called at most once.
   * @param name - 32 hexadecimal digits.
   * @param bytesMax - larger messages are dropped.
   */
  listen?(name: string, bytesMax: number, receive: (bytes: Uint8Array) => void): Promise<void>;
  /** Sends messages in their order, on the connection for commands. Those without a listener are lost. */
  publish?(messages: readonly RelayMessage[]): Promise<void>;
}

/** @internal The most items that one call deletes. Source: guess; locks and the relay wait behind it. */
export const TRIM_ITEMS = 200;

/** @internal The most members that a registry lists. It is the default of `limits.seedAddressesMax`. */
export const REGISTERED_MAX = 256;
