/**
 * The handles that an application gets for a key: a register, a set, a map or a counter, with the type of its values.
 */
import { GossipError } from '../index.js';
import { checkKind, readOptions } from '../read-options.js';
import type { Kind } from './cell.js';
import type { Write } from './machine.js';
import { checkString } from './value.js';
import { elementOf, fieldOf, type StoreChange } from './watch.js';

/** Options of a write. */
export interface WriteOptions {
  /**
   * Resolve when so many other members have the write; members with persistence have then saved it, and so has this
   * one. `majority`: more than half of the full members that keep the store. This member counts, and so do dead members
   * until it is known that they do not come back. Default 0: resolve at once.
   */
  acks?: number | 'majority';
  /** How long to wait for the acks. Default 10,000. Source: as a cluster's requests. */
  timeoutMs?: number;
}

/** Options of a register's write. */
export interface RegisterOptions extends WriteOptions {
  /** The value is deleted after this time. Default: it stays. */
  ttlMs?: number;
}

/** The part of a store that its handles use. */
export interface Backing {
  write(write: Write, options: WriteOptions): Promise<void>;
  visible(kind: Kind, key: string, field: string): unknown;
  /** The fields that have a value. */
  fields(kind: Kind, key: string): string[];
  watchKey(kind: Kind, key: string, handler: (change: StoreChange) => unknown): () => void;
}

/** One value. Of concurrent writes, the last one by the clock wins. */
export class Register<T> {
  /** @internal */
  constructor(
    private readonly backing: Backing,
    readonly key: string,
  ) {}

  /** The value, or `undefined`. It is a frozen copy, and the same object until the value changes. */
  get(): T | undefined {
    return this.backing.visible('register', this.key, '') as T | undefined;
  }

  /**
   * Writes the value. This member sees it at once, and the others soon. @throws GossipError `ERR_TOO_LARGE`,
   * `ERR_CODEC`, `ERR_OVERLOADED`, `ERR_CLOCK`, `ERR_CLOSED`. Rejects with `ERR_TIMEOUT` when acks are missing.
   */
  set(value: T, options: RegisterOptions = {}): Promise<void> {
    if (value === undefined) throw new GossipError('ERR_OPTION', 'undefined is no value; use delete()');
    const kinds = { ttlMs: 'number', acks: 'any', timeoutMs: 'positive' } as const;
    const { ttlMs = 0, ...others } = readOptions(options, kinds);
    if (!(ttlMs >= 0)) throw new GossipError('ERR_OPTION', `ttlMs must not be negative: ${ttlMs}`);
    return this.backing.write({ type: 'put', kind: 'register', key: this.key, field: '', value, ttlMs }, others);
  }

  /** Removes the value. A write that is later by the clock wins over the removal. */
  delete(options: WriteOptions = {}): Promise<void> {
    return this.backing.write({ type: 'remove', kind: 'register', key: this.key, field: '' }, options);
  }

  /** Calls a handler for each change. @returns a function that removes it. */
  watch(handler: (value: T | undefined, change: StoreChange) => unknown): () => void {
    checkKind('handler', handler, 'function');
    return this.backing.watchKey('register', this.key, (change) => handler(change.value as T | undefined, change));
  }
}

/** A set. An element that one member adds while another one removes it stays. */
export class StoreSet<T extends string | number> {
  /** @internal */
  constructor(
    private readonly backing: Backing,
    readonly key: string,
  ) {}

  has(element: T): boolean {
    return isElement(element) && this.backing.visible('set', this.key, fieldOf(element)) === true;
  }

  /** The elements, in no particular order. */
  values(): T[] {
    return this.backing.fields('set', this.key).map((field) => elementOf(field) as T);
  }

  get size(): number {
    return this.backing.fields('set', this.key).length;
  }

  /** Adds an element. @throws GossipError as {@link Register.set}. */
  add(element: T, options: WriteOptions = {}): Promise<void> {
    const field = checkedFieldOf(element);
    return this.backing.write({ type: 'put', kind: 'set', key: this.key, field, value: true, ttlMs: 0 }, options);
  }

  /** Removes an element. An element that another member adds at the same time stays. */
  delete(element: T, options: WriteOptions = {}): Promise<void> {
    const field = element == null ? null : checkedFieldOf(element);
    return this.backing.write({ type: 'remove', kind: 'set', key: this.key, field }, options);
  }

  /** Removes all elements that this member sees. */
  clear(options: WriteOptions = {}): Promise<void> {
    return this.backing.write({ type: 'remove', kind: 'set', key: this.key, field: undefined }, options);
  }

  /** Calls a handler for each element that is added or removed. @returns a function that removes the handler. */
  watch(handler: (element: T, present: boolean, change: StoreChange) => unknown): () => void {
    checkKind('handler', handler, 'function');
    return this.backing.watchKey('set', this.key, (change) =>
      handler(change.field as T, change.value === true, change),
    );
  }
}

/**
 * A map. A field that one member writes while another one removes it stays. Of concurrent writes of a field, the last
 * one wins.
 */
export class StoreMap<V> {
  /** @internal */
  constructor(
    private readonly backing: Backing,
    readonly key: string,
  ) {}

  get(field: string): V | undefined {
    return this.backing.visible('map', this.key, field) as V | undefined;
  }

  has(field: string): boolean {
    return this.get(field) !== undefined;
  }

  keys(): string[] {
    return this.backing.fields('map', this.key);
  }

  entries(): [string, V][] {
    return this.keys().map((field) => [field, this.get(field) as V]);
  }

  get size(): number {
    return this.keys().length;
  }

  /** Writes a field. @throws GossipError as {@link Register.set}. */
  set(field: string, value: V, options: WriteOptions = {}): Promise<void> {
    if (value === undefined) throw new GossipError('ERR_OPTION', 'undefined is no value; use delete()');
    checkString('a field', field);
    return this.backing.write({ type: 'put', kind: 'map', key: this.key, field, value, ttlMs: 0 }, options);
  }

  /** Removes a field. A field that another member writes at the same time stays. */
  delete(field: string, options: WriteOptions = {}): Promise<void> {
    return this.backing.write({ type: 'remove', kind: 'map', key: this.key, field: field ?? null }, options);
  }

  /** Removes all fields that this member sees. */
  clear(options: WriteOptions = {}): Promise<void> {
    return this.backing.write({ type: 'remove', kind: 'map', key: this.key, field: undefined }, options);
  }

  /** Calls a handler for each change. @returns a function that removes it. */
  watch(handler: (field: string, value: V | undefined, change: StoreChange) => unknown): () => void {
    checkKind('handler', handler, 'function');
    return this.backing.watchKey('map', this.key, (change) =>
      handler(change.field as string, change.value as V | undefined, change),
    );
  }
}

/** A sum to which all members add. No increment is lost. */
export class Counter {
  /** @internal */
  constructor(
    private readonly backing: Backing,
    readonly key: string,
  ) {}

  /** The sum that this member sees; 0 at first. */
  get value(): number {
    return (this.backing.visible('counter', this.key, '') as number | undefined) ?? 0;
  }

  /** Adds to it. @throws GossipError as {@link Register.set}. */
  increment(by = 1, options: WriteOptions = {}): Promise<void> {
    checkKind('by', by, 'number');
    if (!Number.isFinite(by)) throw new GossipError('ERR_OPTION', `a counter cannot be incremented by ${by}`);
    return this.backing.write({ type: 'increment', key: this.key, by }, options);
  }

  /** Subtracts from the sum. */
  decrement(by = 1, options: WriteOptions = {}): Promise<void> {
    checkKind('by', by, 'number');
    return this.increment(-by, options);
  }

  /** Sets the sum to 0. A member that increments it at the same time brings back all of its own increments. */
  delete(options: WriteOptions = {}): Promise<void> {
    return this.backing.write({ type: 'remove', kind: 'counter', key: this.key, field: undefined }, options);
  }

  /** Calls a handler with each new sum. @returns a function that removes it. */
  watch(handler: (value: number, change: StoreChange) => unknown): () => void {
    checkKind('handler', handler, 'function');
    return this.backing.watchKey('counter', this.key, (change) =>
      handler((change.value as number | undefined) ?? 0, change),
    );
  }
}

function isElement(element: unknown): boolean {
  return typeof element === 'string' || typeof element === 'number';
}

/** @throws GossipError `ERR_OPTION`: any other value would be taken for its string form. */
function checkedFieldOf(element: string | number): string {
  if (!isElement(element)) checkKind('element', element, 'text');
  return fieldOf(element);
}
