/**
 * Applies a schema to data that is about to be sent, and removes the fields that the schema does not use. The result is
 * still the schema's input, because the receiver validates it again. Standard Schema does not describe fields, so they
 * are found by experiment:
 *
 * 1. The schema validates a copy. If its output has every field, that is all.
 * 2. It validates a copy that records reads. The fields that it has not read go.
 * 3. Fields that it has read and that its output lacks go if it returns the same without them. They are tried together,
 *    then by halves of their names. The path of an issue or a difference shows which rows need a field, so the number
 *    of validations does not depend on the number of rows.
 *
 * An equal output proves little if a transform has made random values or private fields, or if it has a field's value,
 * which a default such as the current time may repeat. A field then also stays if the schema checks it, which an invalid value shows.
 */
import { toGossipError } from '../../base/errors.js';
import { isThenable, type MaybePromise } from '../../base/now-or-later.js';
import { applySchema, type Schema, type SchemaResult } from '../message.js';
import { Reads } from './reads.js';
import {
  changesType,
  copy,
  type Fields,
  isContainer,
  isInstance,
  isOpaque,
  keysOf,
  LEVELS_MAX,
  own,
  partsOf,
  valuesIn,
} from './values.js';

/** No trial, which takes up to four, starts after this many validations. Its fields stay. Source: 30 renamed fields. */
const VALIDATIONS_MAX = 62;
/** How often a field is tried again in the rows that did not seem to need it. Each try may reveal more such rows. */
const RETRIES_MAX = 2;
/** An object with more keys is taken for a dictionary, whose values are alike. Source: guess. */
const RECORD_KEYS_MAX = 16;
/** The fields of a dictionary with more keys are tried together. Source: guess, above the columns of a table. */
const NAMED_KEYS_MAX = 100;

/** The result of {@link prune}. */
export interface Pruned<T = unknown> {
  /** A copy of the data after `toJSON()`, without the unused fields. */
  readonly data: unknown;
  /** What the schema makes of it. */
  readonly output: T;
  /** The names of the fields that were removed. */
  readonly removed: ReadonlySet<string>;
  /** How often the schema has run. */
  readonly validations: number;
}

/** Options of {@link prune}. */
export interface PruneOptions {
  /** Returns data as its receiver would decode it. Invalid data is tried again in that form. Omit it for decoded data. */
  readonly recode?: ((data: unknown) => unknown) | undefined;
  /** Starts the message of an error. */
  readonly about?: string;
  /** Lowers the number of validations after which no trial starts. */
  readonly validationsMax?: number;
  /** An asynchronous schema gets no trials, which may each query a database. */
  readonly triesOnlySync?: boolean;
}

/** Yields each result of the schema, and gets it back once it has settled. */
type Steps<T> = Generator<unknown, T, never>;

/** The fields that have the same path apart from indexes. It maps each key to the column below. */
type Column = Map<string, Column>;

/** A field that the schema has read, and that its output lacks. */
interface Doubt {
  readonly owner: Fields;
  readonly key: string;
  readonly value: unknown;
  readonly column: Column;
}

/** Where a value of the output comes from. A default stands for a field that the schema has read, and the input lacks. */
type Origin = 'default' | 'computed';

/** Thrown into the steps in place of a promise that nobody waits for. */
const SKIPPED = Symbol();
/** A value that fails every check of a type. */
const INVALID = Symbol();

/**
 * Validates data, and removes its unused fields from a copy.
 * @returns `undefined` if the schema returns a promise. Zod also does so when a transform throws.
 * @throws GossipError `ERR_INVALID_DATA` as {@link applySchema}, and the errors of `recode`.
 */
export function prune<T>(schema: Schema<T>, data: unknown, options: PruneOptions = {}): Pruned<T> | undefined {
  const steps = pruneSteps(schema, data, options);
  let step = steps.next();
  while (!step.done) {
    const { value } = step;
    if (isThenable(value)) Promise.resolve(value).catch(() => {});
    step = isThenable(value) ? steps.throw(SKIPPED) : steps.next(value as never);
  }
  return step.value;
}

/** As {@link prune}, but it returns a promise if the schema does. */
export function pruneOrWait<T>(schema: Schema<T>, data: unknown, options: PruneOptions = {}): MaybePromise<Pruned<T>> {
  const steps = pruneSteps(schema, data, options);
  const run = (step: ReturnType<typeof steps.next>): MaybePromise<Pruned<T>> => {
    if (step.done) return step.value as Pruned<T>;
    const resume = (value: unknown) => run(steps.next(value as never));
    if (!isThenable(step.value)) return resume(step.value);
    return Promise.resolve(step.value).then(resume, (error) => run(steps.throw(error)));
  };
  return run(steps.next());
}

function* pruneSteps<T>(schema: Schema<T>, given: unknown, options: PruneOptions): Steps<Pruned<T> | undefined> {
  const { recode, about, validationsMax = Infinity, triesOnlySync } = options;
  let hasTrials = true;
  // The schema never gets this copy, which it could change.
  let data = given;
  let output: T;
  try {
    data = copy(given, recode && LEVELS_MAX);
    const first = applySchema(schema, copy(data), about);
    hasTrials = !(triesOnlySync && isThenable(first));
    output = yield first;
  } catch (error) {
    if (error === SKIPPED) return undefined;
    if (!recode) throw error;
    return yield* pruneSteps(schema, recode(data), { ...options, recode: undefined });
  }
  try {
    if (!isContainer(data) || hasAll(data, output)) return { data, output, removed: new Set(), validations: 1 };
    // The receiver's schema may take another branch of a union, which uses other fields.
    if (recode && changesType(data, recode)) {
      try {
        return yield* pruneSteps(schema, recode(data), { ...options, recode: undefined });
      } catch {
        // The data itself is valid, and a receiver without the schema takes it.
      }
    }
    const search = new Search(schema, data, output);
    yield* search.run(hasTrials ? Math.min(validationsMax, VALIDATIONS_MAX) : 0);
    const { removed, validations } = search;
    return { data: removed.size > 0 ? copy(data) : data, output, removed, validations };
  } catch (error) {
    // A getter or `toJSON()` of the output has thrown.
    throw toGossipError(error, 'ERR_INVALID_DATA', about);
  }
}

/** Whether each value of the input is in its place in the output: the same, or converted to another type. */
function hasAll(input: unknown, output: unknown): boolean {
  if (input === output) return true;
  if (output == null) return false;
  if (!isContainer(input)) {
    if (input instanceof Date && output instanceof Date) return +input === +output;
    return typeof input !== typeof output || typeof input === 'object';
  }
  const parts = partsOf(output);
  for (const key of keysOf(input)) if (!hasAll(input[key], own(parts, key))) return false;
  return true;
}

function below(column: Column, key: string): Column {
  return column.get(key) ?? (column.set(key, new Map()).get(key) as Column);
}

/** Steps 2 and 3. It removes a field by setting it to `undefined`, which keeps its place for a later return. */
class Search {
  readonly removed = new Set<string>();
  validations = 1;
  readonly #parents = new Map<unknown, Fields>();
  readonly #doubts: Doubt[] = [];
  /** The objects of the output that stand for one plain value of the input, and so hide no other field. */
  readonly #converted = new Set<unknown>();
  #reads: Reads | undefined;

  constructor(
    private readonly schema: Schema,
    private readonly data: Fields,
    /** The latest output for data that has all that it needs. */
    private output: unknown,
  ) {}

  *run(validationsMax: number): Steps<void> {
    let reads: Reads | undefined = new Reads();
    const watched = yield* this.#validate(reads);
    // `structuredClone` refuses a proxy. All fields then count as read.
    if (watched.issues) reads = undefined;
    else reads.keep(watched.value);
    this.#reads = reads;
    this.#removeUnread(this.data, this.output, new Map());
    const values = this.#doubts.length > 0 ? valuesIn(this.output) : new Set();
    const hasInstance = [...values].some((value) => isInstance(value) && !this.#converted.has(value));
    const isInOutput = ({ value }: Doubt) =>
      value instanceof Date ? values.has(+value) : /^(string|number)$/.test(typeof value) && values.has(value);
    // The likely unused ones come first, because the validations may run out.
    const queue: [doubts: Doubt[], retries: number][] = [
      [this.#doubts.filter((one) => !isInOutput(one)), 0],
      [this.#doubts.filter(isInOutput), 0],
    ];
    for (const [doubts, retries] of queue) {
      if (doubts.length === 0 || retries > RETRIES_MAX || this.validations >= validationsMax) continue;
      const { named, blamed } = yield* this.#try(doubts, hasInstance || isInOutput(doubts[0] as Doubt));
      if (blamed.size === 0) continue;
      const isNamed = ({ owner, key }: Doubt) => named.get(owner)?.has(key);
      const columns = [...new Set(doubts.map(({ column }) => column))];
      const required = new Set(doubts.filter(isNamed).map(({ column }) => column));
      if (required.size === 0 && columns.length === 1) {
        queue.push([doubts.filter(({ owner }) => !this.#chain(owner).some((one) => blamed.has(one))), retries + 1]);
        continue;
      }
      const half = required.size > 0 ? required : new Set(columns.slice(columns.length / 2));
      queue.push(
        [doubts.filter(({ column }) => !half.has(column)), retries],
        [doubts.filter((one) => half.has(one.column) && !isNamed(one)), retries + Number(half === required)],
      );
    }
  }

  *#validate(reads?: Reads): Steps<SchemaResult<unknown>> {
    this.validations++;
    try {
      return yield this.schema['~standard'].validate(reads ? reads.watch(this.data) : copy(this.data));
    } catch {
      return { issues: [] };
    }
  }

  /** Validates the data with another value in some fields. */
  *#validateWith(doubts: readonly Doubt[], other: unknown): Steps<SchemaResult<unknown>> {
    for (const { owner, key } of doubts) owner[key] = other;
    const result = yield* this.#validate();
    for (const { owner, key, value } of doubts) owner[key] = value;
    return result;
  }

  #removeUnread(owner: Fields, output: unknown, column: Column, isInList = false): void {
    const reads = this.#reads;
    const read = reads?.objects.get(owner)?.keys;
    const parts = partsOf(output);
    if (read?.size === 0 && reads?.isHiding && (!parts || isInstance(output))) return;
    const isList = Array.isArray(owner);
    const size = isList ? Infinity : Object.keys(owner).length;
    for (const key of keysOf(owner) as Iterable<string>) {
      if (read && !read.has(key)) {
        owner[key] = undefined;
        this.removed.add(key);
        continue;
      }
      const value = owner[key];
      const result = own(parts, key);
      // A transform may have sorted the list, so that the output has another row here.
      const isMissing = result === undefined || (isInList && !isContainer(value) && !hasAll(value, result));
      if (!isList && isMissing && !read?.get(key))
        this.#doubts.push({ owner, key, value, column: below(column, size > NAMED_KEYS_MAX ? '' : key) });
      if (!isContainer(value)) {
        if (typeof result === 'object') this.#converted.add(result);
        continue;
      }
      this.#parents.set(value, owner);
      this.#removeUnread(value, result, below(column, size > RECORD_KEYS_MAX ? '' : key), isInList || isList);
    }
  }

  /** An object and those that contain it. */
  #chain(object: Fields): Fields[] {
    const chain = [];
    for (let one: Fields | undefined = object; one; one = this.#parents.get(one)) chain.push(one);
    return chain;
  }

  /**
   * Removes fields, and puts all of them back unless the output stays the same.
   * @param isUncertain - they also stay if the schema checks them.
   * @returns `blamed`: for each issue or difference, the nearest object that contains a removed field; empty after a
   *   success. `named`: the keys of those objects that issues name.
   */
  *#try(
    doubts: readonly Doubt[],
    isUncertain: boolean,
  ): Steps<{ blamed: Set<Fields>; named: Map<Fields, Set<unknown>> }> {
    const involved = new Set<unknown>();
    const blamed = new Set<Fields>();
    const named = new Map<Fields, Set<unknown>>();
    for (const { owner } of doubts) if (!involved.has(owner)) for (const one of this.#chain(owner)) involved.add(one);
    let result = isUncertain ? yield* this.#validateWith(doubts, INVALID) : undefined;
    if (!result?.issues) result = yield* this.#validateWith(doubts, undefined);
    if (!result.issues && this.#compare([this.output, result.value, this.output], involved, blamed).size > 0) {
      // Only a run before and a run after the trial reveal a default such as the current time.
      const after = yield* this.#validate();
      if (!after.issues) {
        blamed.clear();
        const random = this.#compare([this.output, result.value, after.value], involved, blamed);
        this.output = after.value;
        if (blamed.size === 0 && !isUncertain && random.has('computed'))
          result = yield* this.#validateWith(doubts, INVALID);
      }
    }
    if (result.issues?.length === 0) blamed.add(this.data);
    for (const { path = [] } of result.issues ?? []) {
      let place = this.data;
      for (const part of path) {
        const key = typeof part === 'object' ? part.key : part;
        named.set(place, (named.get(place) ?? new Set()).add(key));
        if (!involved.has(place[key])) break;
        place = place[key] as Fields;
      }
      blamed.add(place);
    }
    if (blamed.size === 0) {
      for (const { owner, key } of doubts) {
        owner[key] = undefined;
        this.removed.add(key);
      }
    }
    return { blamed, named };
  }

  /**
   * Finds the differences that a trial has made. A value that also differs between the runs before and after it is
   * random, and only its type counts.
   * @param blamed - gets the object of the input that is nearest to each difference, among the `involved` ones.
   * @returns the kinds of differences that could be random values: a field's default, or another result.
   */
  #compare(outputs: readonly unknown[], involved: Set<unknown>, blamed: Set<Fields>): Set<Origin> {
    const seen = new Map<unknown, unknown>();
    const random = new Set<Origin>();
    /** @param input - the input's value in the same place. */
    const visit = ([before, trial, after]: readonly unknown[], input: unknown, nearest: Fields, origin: Origin) => {
      if (Object.is(before, trial)) return;
      const place = involved.has(input) ? (input as Fields) : nearest;
      const all = [before, trial, after].map(partsOf);
      const [a, b] = all;
      if (!a || !b || before?.constructor !== trial?.constructor) {
        const isAlike = typeof before === typeof trial && !a && !b && !isOpaque(before);
        if (isAlike) random.add(origin);
        if (!isAlike || Object.is(before, after)) blamed.add(place);
      } else if (seen.get(before) !== trial) {
        // An output may have cycles.
        seen.set(before, trial);
        if (Array.isArray(a) && a.length !== b.length) blamed.add(place);
        const read = this.#reads?.objects.get(input as Fields)?.keys;
        for (const key of new Set([...keysOf(a), ...keysOf(b)])) {
          const value = isContainer(input) ? own(input, key) : undefined;
          const isDefault = value === undefined && read?.has(key);
          const values = all.map((parts) => own(parts, key));
          visit(values, value, place, isDefault ? 'default' : origin);
        }
      }
    };
    visit(outputs, this.data, this.data, 'computed');
    return random;
  }
}
