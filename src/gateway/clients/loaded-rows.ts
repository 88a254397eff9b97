/** The rows of one channel from `sharedState.load`, encoded once for all browsers. It finds changes by their bytes. */
import { errorMessage, shorten } from '../../base/errors.js';
import { isThenable } from '../../base/now-or-later.js';
import type { Shell } from '../../cluster/shell.js';
import { applySchema } from '../../messages/message.js';
import { copy, LEVELS_MAX } from '../../messages/outgoing/values.js';
import { isSameBytes } from '../../subscriptions/port.js';
import { decodeValue, encodeValue } from '../../wire/env.js';
import type { StateLoader } from './options.js';
import type { StateMemory } from './state-memory.js';
import type { Round } from './state-pieces.js';
import { Encoded, encodeEntry, KEYS_MAX, Unsendable } from './state-view.js';

/** The keys and values of one channel, as browsers get them. Source: guess; 50,000 rows of 600 bytes. */
const BYTES_MAX = 32 * 1024 * 1024;
/** Of the reason that each invalid row keeps. */
const ERROR_LENGTH_MAX = 200;
/** The memory of a row beside its bytes. Source: estimate. */
const ROW_BYTES = 500;
/** The memory of a decoded row, for each of its encoded bytes. Source: estimate. */
const VALUE_FACTOR = 3;

/** One entry. A change makes another object. */
export interface Row {
  /** A small number that no other row of the channel has. It stays for as long as the key does. */
  slot: number;
  /** What browsers get. It is the same object as before if only other columns have changed. Absent if it is invalid. */
  readonly sent: Encoded | undefined;
  /** Why it is invalid. */
  readonly error?: string;
  /** The whole row, to find a change without the schema. Absent if it cannot be encoded. */
  readonly whole: Uint8Array | undefined;
  /** What `load` has returned. It is kept only for `filter`. */
  readonly value: unknown;
}

/** Called after a change. Exactly one of the rows is absent for a new or a deleted key. */
export type RowChanged = (key: string, row: Row | undefined, old: Row | undefined) => void;

export class LoadedRows {
  readonly all = new Map<string, Row>();
  /** The rows that browsers do not get. */
  readonly invalid = new Map<string, Row>();
  /** How many entries the latest `replace` has read, even if it has failed. */
  readCount = 0;
  /** The key of the account that pays for the memory, if only one user follows the channel. */
  payer: unknown;
  #entries: Round['entries'] | undefined;
  readonly #freeSlots: number[] = [];
  #bytes = 0;
  #memoryBytes = 0;

  constructor(
    private readonly clients: { readonly shell: Shell; readonly stateMemory: StateMemory },
    private readonly loader: StateLoader,
    private readonly changed: RowChanged,
  ) {}

  /** What a browser gets without a filter. It is the same list until a row changes. */
  get entries(): Round['entries'] {
    if (this.#entries) return this.#entries;
    const entries: [string, Encoded][] = [];
    for (const [key, { sent }] of this.all) if (sent) entries.push([key, sent]);
    this.#entries = entries;
    return entries;
  }

  /** Takes all entries. @throws for a malformed result, and above a limit. Nothing has changed then. */
  replace(entries: Iterable<readonly [string, unknown]>): void {
    this.readCount = 0;
    if (typeof entries?.[Symbol.iterator] !== 'function') throw malformed();
    const keys = new Set<string>();
    const changes = new Map<string, Row | undefined>();
    let bytes = 0;
    for (const entry of entries) {
      if (!Array.isArray(entry)) throw malformed();
      const [key, value] = entry;
      if (value === undefined) continue;
      if (keys.has(key)) throw new TypeError(`load returned the key ${JSON.stringify(shorten(key, 64))} twice`);
      const old = this.all.get(key);
      const row = this.#read(key, value, old);
      if (row !== old) changes.set(key, row);
      bytes += bytesOf(key, row);
      this.readCount = keys.add(key).size;
      checkLimits(keys.size, bytes);
    }
    for (const key of this.all.keys()) if (!keys.has(key)) changes.set(key, undefined);
    this.#apply(changes);
  }

  /** Takes one change, with `undefined` for a deletion. @throws as {@link replace} */
  set(key: string, value: unknown): void {
    const old = this.all.get(key);
    const row = value === undefined ? undefined : this.#read(key, value, old);
    if (row === old) return;
    checkLimits(this.all.size + Number(!old), this.#bytes + bytesOf(key, row) - bytesOf(key, old));
    this.#apply(new Map([[key, row]]));
  }

  #apply(changes: ReadonlyMap<string, Row | undefined>): void {
    const { all } = this;
    let growth = 0;
    for (const [key, row] of changes) growth += this.#memoryOf(key, row) - this.#memoryOf(key, all.get(key));
    this.clients.stateMemory.set(this, this.#memoryBytes + growth, this.payer);
    this.#memoryBytes += growth;
    for (const [key, row] of changes) {
      const old = all.get(key);
      this.#bytes += bytesOf(key, row) - bytesOf(key, old);
      this.#entries = undefined;
      this.invalid.delete(key);
      if (row) {
        // Without a free slot, the rows have exactly the numbers below their count.
        row.slot = old?.slot ?? this.#freeSlots.pop() ?? all.size;
        all.set(key, row);
        if (!row.sent) this.invalid.set(key, row);
      } else if (old) {
        all.delete(key);
        this.#freeSlots.push(old.slot);
      }
      this.changed(key, row, old);
    }
  }

  /** @returns `old` if nothing has changed. */
  #read(key: string, value: unknown, old: Row | undefined): Row {
    if (typeof key !== 'string') throw new TypeError(`load returned a key of type ${typeof key}; use String(key)`);
    const { shell } = this.clients;
    const { schema, filter } = this.loader;
    let whole: Uint8Array | undefined;
    try {
      whole = encodeValue(value, shell.options);
    } catch {
      // The schema may drop what the codec refuses.
    }
    // A filter can also read what the codec does not see, such as a field that `toJSON()` omits.
    if (whole && old?.sent && isSameBytes(whole, old.whole)) return !filter || isPlain(value) ? old : { ...old, value };
    // The codec's result may be a view of a larger buffer.
    whole &&= new Uint8Array(whole);
    const kept = filter && value;
    try {
      const bytes = encodeEntry(shell, key, (schema ? this.#select(schema, value) : value) ?? null) as Uint8Array;
      const isSame = old?.sent && isSameBytes(bytes, old.sent.bytes);
      const sent = isSame ? old.sent : new Encoded(whole && isSameBytes(bytes, whole) ? whole : new Uint8Array(bytes));
      return { slot: 0, sent, whole, value: kept };
    } catch (error) {
      const cause = error instanceof Unsendable ? error.cause : error;
      return { slot: 0, sent: undefined, error: shorten(errorMessage(cause), ERROR_LENGTH_MAX), whole, value: kept };
    }
  }

  /** Returns the schema's output. Unlike a message, a row is not validated again by its receiver. */
  #select(schema: NonNullable<StateLoader['schema']>, value: unknown): unknown {
    const { options } = this.clients.shell;
    let output: unknown;
    try {
      output = applySchema(schema, copy(value, LEVELS_MAX));
    } catch {
      // As for a message, it may be valid in the form that a browser would decode.
      output = applySchema(schema, decodeValue(encodeValue(value, options), options));
    }
    if (!isThenable(output)) return output;
    Promise.resolve(output).catch(() => {});
    throw new TypeError('sharedState.schema must be synchronous, and its transforms must not throw');
  }

  #memoryOf(key: string, row: Row | undefined): number {
    if (!row) return 0;
    const whole = row.whole?.length ?? 0;
    const copies = Number(row.whole !== row.sent?.bytes) + (this.loader.filter ? VALUE_FACTOR : 0);
    return ROW_BYTES + bytesOf(key, row) + copies * whole;
  }
}

/** Whether the encoding of a value shows all that it has. */
function isPlain(value: unknown): boolean {
  if (typeof value !== 'object' || !value || value instanceof Date || value instanceof Uint8Array) return true;
  if ('toJSON' in value) return false;
  if (Array.isArray(value)) return Reflect.ownKeys(value).length === value.length + 1 && value.every(isPlain);
  const fields = Object.values(value);
  const prototype = Object.getPrototypeOf(value) ?? Object.prototype;
  return prototype === Object.prototype && fields.length === Reflect.ownKeys(value).length && fields.every(isPlain);
}

function bytesOf(key: string, row: Row | undefined): number {
  return row ? key.length + (row.sent?.bytes.length ?? 0) : 0;
}

function malformed(): TypeError {
  return new TypeError('load must return a Map or [key, value] pairs, such as rows.map((row) => [row.id, row])');
}

function checkLimits(keys: number, bytes: number): void {
  if (keys <= KEYS_MAX && bytes <= BYTES_MAX) return;
  const limit = keys > KEYS_MAX ? `${KEYS_MAX} keys` : `${BYTES_MAX} bytes`;
  throw new Unsendable('ERR_TOO_LARGE', `the shared state exceeds the limit of ${limit}; split it among channels`);
}
