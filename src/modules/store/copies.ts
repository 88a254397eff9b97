/**
 * A leaf's storage has one *copy* of the store for each user, so that nobody's data syncs into another's account.
 * A copy without a user is a guest's, or older than this rule. It goes to the next user who is admitted.
 *
 * The first copy is saved as on a server. The other records look like a mark that has seen nothing (`seen.ts`), so any
 * storage can keep them, and a reader that does not know them skips them. See docs/internals/protocol/modules.md.
 */
import { GossipError } from '../../base/errors.js';
import { check, list, number } from './messages.js';
import { combined, type StoredCell, type StoredChange, type StorePersistence } from './persistence.js';

/** Each copy is in memory while the store is open. Source: guess, a family or a shift at one computer. */
export const COPIES_MAX = 8;
/** The id of the record `[user of the first copy, ...users by their last visit]`. It starts the ids of other copies. */
const USERS = 'u';
/** The id of a copy's GC watermark, unless it is the first copy. */
const FLOOR = '';
const EMPTY: StoredChange = { put: new Map(), drop: [], floor: 0 };

type Place = Pick<StorePersistence, 'save' | 'eraseObsolete'>;
type User = string | null;

export interface Copy {
  /** `null`: it has none yet. */
  user: User;
  /** Its data, unless the replica has it. */
  data: StoredChange;
}

export class Copies {
  #first: Copy = { user: null, data: EMPTY };
  /** By their last visit, starting with the one that the replica has. */
  #all = [this.#first];
  /** The saved ids of all copies but the first. */
  readonly #ids = new Set<string>();
  /** The storage may not have all copies in their places, so the next save writes everything. */
  #needsFullSave = false;
  /** Calls of the storage must not overlap. */
  #lastCall: Promise<unknown> = Promise.resolve();
  /** Recomputes the running save. A storage may report another page's changes just before it writes. */
  #revise = () => {};

  /** @param snapshotOfReplica - returns the data of the current copy. */
  constructor(
    private readonly storage: Place,
    private readonly snapshotOfReplica: () => StoredChange,
  ) {}

  get current(): Copy {
    return this.#all[0] as Copy;
  }

  /** Takes what the storage has. @returns the last user's data. @throws GossipError `ERR_INVALID_DATA` */
  load(saved: StoredChange): StoredChange {
    this.#all = this.#split(saved);
    this.#first = this.#copyOf(usersIn(saved)?.[0] ?? null) as Copy;
    return takeData(this.current);
  }

  /**
   * Takes what another page has saved.
   * @param wasAdmitted - a copy without a user is then a guest's, and must not get a user's data.
   * @param merge - gives the replica the part that belongs to the current copy.
   * @throws as `load`
   */
  found(saved: StoredChange, wasAdmitted: boolean, merge: (data: StoredChange) => void): void {
    const users = usersIn(saved);
    const [first = this.#first.user] = users ?? [];
    // Another page may have admitted the first user, adopted or deleted the current copy, or deleted the storage.
    if (!wasAdmitted && this.#first.user === null && !this.#copyOf(first)) this.#first.user = first;
    this.#needsFullSave ||= first !== this.#first.user || (users ? !users.includes(this.current.user) : first !== null);
    for (const copy of this.#split(saved, first)) {
      const known = this.#copyOf(copy.user);
      if (known) known.data = known === this.current ? copy.data : combined([known.data, copy.data]);
      else this.#all.push(copy);
    }
    this.#first = this.#copyOf(first) as Copy;
    merge(takeData(this.current));
    this.#revise();
  }

  /** Gives the current copy, which has no user, to this one. @returns the user's earlier data, to merge into it. */
  adopt(user: string): StoredChange | undefined {
    const { current } = this;
    const earlier = this.#copyOf(user);
    this.#needsFullSave ||= earlier !== undefined || current !== this.#first;
    current.user = user;
    this.#all = this.#all.filter((copy) => copy !== earlier);
    if (earlier === this.#first) this.#first = current;
    return earlier?.data;
  }

  /** Puts the current copy aside. @returns this user's data, and whether the oldest copy had to make room. */
  switchTo(user: User): { data: StoredChange; hasDeleted: boolean } {
    this.current.data = this.snapshotOfReplica();
    const next = this.#copyOf(user) ?? { user, data: EMPTY };
    this.#all = [next, ...this.#all.filter((copy) => copy !== next)];
    const hasDeleted = this.#all.length > COPIES_MAX;
    if (hasDeleted) this.#all.splice(this.#all.at(-1) === this.#first ? -2 : -1, 1);
    this.#needsFullSave ||= hasDeleted;
    return { data: takeData(next), hasDeleted };
  }

  /** Where the changes of one copy are saved. */
  placeOf(copy: Copy): Place {
    const inTurn = (run: () => Promise<void> | undefined) => {
      const done = this.#lastCall.then(run);
      this.#lastCall = done.catch(() => {});
      return done;
    };
    return {
      save: (change) => inTurn(() => this.#save(copy, change)),
      eraseObsolete: () => inTurn(() => this.storage.eraseObsolete?.()),
    };
  }

  async #save(copy: Copy, change: StoredChange): Promise<void> {
    const batch = { ...EMPTY };
    let isFull = false;
    this.#revise = () => {
      isFull ||= this.#needsFullSave;
      this.#needsFullSave = false;
      const own = this.#all.includes(copy) ? [this.#records(copy, change)] : [];
      if (copy === this.#first && copy === this.current) copy.data = { ...EMPTY, floor: change.floor };
      const { put, floor } = isFull ? this.snapshot() : this.#withUsers(own);
      const drop = new Set([...own.flatMap((one) => one.drop), ...(isFull ? this.#ids : [])]);
      Object.assign(batch, { put, drop: [...drop].filter((id) => !put.has(id)), floor });
    };
    try {
      this.#revise();
      await this.storage.save(batch);
      for (const id of batch.drop) this.#ids.delete(id);
    } catch (error) {
      this.#needsFullSave ||= isFull;
      throw error;
    } finally {
      this.#revise = () => {};
      for (const id of batch.put.keys()) if (isOfOtherCopy(id)) this.#ids.add(id);
    }
  }

  /** All copies, as the storage keeps them. */
  snapshot(): StoredChange {
    const own = this.snapshotOfReplica();
    const all = this.#withUsers(this.#all.map((copy) => this.#records(copy, copy === this.current ? own : copy.data)));
    return this.#first === this.current ? { ...all, floor: own.floor } : all;
  }

  #copyOf(user: User): Copy | undefined {
    return this.#all.find((copy) => copy.user === user);
  }

  /** A change of a copy, as the storage keeps it. */
  #records(copy: Copy, change: StoredChange): StoredChange {
    if (copy === this.#first) return change;
    const prefix = `${USERS}${JSON.stringify(copy.user)}\0`;
    const put = new Map([[prefix + FLOOR, wrap(change.floor)]]);
    for (const [id, cell] of change.put) put.set(prefix + id, wrap(cell));
    return { put, drop: change.drop.map((id) => prefix + id), floor: 0 };
  }

  /** Each save names the users, because the storage may have been deleted since the last one. */
  #withUsers(changes: readonly StoredChange[]): StoredChange {
    const put = new Map(changes.flatMap((change) => [...change.put]));
    const users = [this.#first, ...this.#all].map(({ user }) => user);
    if (users.some((user) => user !== null)) put.set(USERS, wrap(users));
    return { put, drop: [], floor: this.#first.data.floor };
  }

  /** The copies in a storage's change, by their last visit. */
  #split(saved: StoredChange, first = usersIn(saved)?.[0] ?? null): Copy[] {
    const parts = new Map<User, { put: Map<string, StoredCell>; drop: string[]; floor: number }>();
    const partOf = (user: User) => {
      const part = parts.get(user) ?? { put: new Map<string, StoredCell>(), drop: [] as string[], floor: 0 };
      parts.set(user, part);
      return part;
    };
    for (const user of usersIn(saved)?.slice(1) ?? []) partOf(user);
    partOf(first).floor = saved.floor;
    for (const [id, cell] of saved.put) {
      if (id === USERS) continue;
      const [user, ownId] = parseId(id, first);
      if (id === ownId) partOf(user).put.set(id, cell);
      else if (ownId === FLOOR) partOf(user).floor = number(unwrap(cell));
      else partOf(user).put.set(ownId, list(unwrap(cell)));
      if (id !== ownId) this.#ids.add(id);
    }
    for (const [user, ownId] of saved.drop.map((id) => parseId(id, first))) partOf(user).drop.push(ownId);
    return Array.from(parts, ([user, data]) => ({ user, data }));
  }
}

/** Only the watermark stays, because each save must repeat the first copy's. */
function takeData(copy: Copy): StoredChange {
  const { data } = copy;
  copy.data = { ...EMPTY, floor: data.floor };
  return data;
}

function isOfOtherCopy(id: string): boolean {
  return id.startsWith(USERS) && id !== USERS;
}

/** @returns the user of a record's copy, and its id there. */
function parseId(id: string, first: User): [User, string] {
  if (!isOfOtherCopy(id)) return [first, id];
  const end = id.indexOf('\0');
  try {
    return [JSON.parse(id.slice(USERS.length, end)), id.slice(end + 1)];
  } catch (cause) {
    throw new GossipError('ERR_INVALID_DATA', 'a saved id names no user', { cause });
  }
}

function usersIn(saved: StoredChange): User[] | undefined {
  const record = saved.put.get(USERS);
  const users = record && list(unwrap(record));
  check(users?.every((user) => user === null || typeof user === 'string') ?? true);
  return users as User[] | undefined;
}

function wrap(content: unknown): StoredCell {
  return [1, '', '', '0'.repeat(16), 0, 1, 0, content];
}

function unwrap(record: StoredCell): unknown {
  return list(record)[7];
}
