/** A model of one browser's IndexedDB database and its Web Lock, as `indexed-db.ts` shows them to a store. */
import {
  type StoredCell,
  type StoreOwner,
  type StorePersistence,
  UNSENT,
} from '../../../src/modules/store/persistence.js';

/** A tab's storage. */
export interface TabStorage extends StorePersistence {
  /** The page enters the back-forward cache, or is killed. */
  release(): void;
  /** It returns from there. */
  back(): void;
}

interface Tab {
  mustRead: boolean;
  prepare(): Promise<boolean>;
}

export class BrowserDatabase {
  readonly cells = new Map<string, StoredCell>();
  floor = 0;
  isFull = false;
  /** The holder, and those that wait for the lock. */
  #queue: Tab[] = [];

  get unsent(): string[] {
    return [...this.cells.keys()].filter((id) => id.startsWith(UNSENT));
  }

  delete(): void {
    this.cells.clear();
    this.floor = 0;
    for (const tab of this.#queue) tab.mustRead = true;
  }

  storage(user?: string): TabStorage {
    let owner: StoreOwner | undefined;
    const read = (ids: Iterable<string>) => ({
      put: new Map([...ids].sort().map((id) => [id, structuredClone(this.cells.get(id) as StoredCell)])),
      drop: [],
      floor: this.floor,
    });
    const tab: Tab = {
      mustRead: false,
      prepare: async () => {
        if (tab.mustRead) owner?.found(read(this.cells.keys()), true);
        tab.mustRead = false;
        return this.#queue[0] === tab;
      },
    };
    const catchUp = (one: Tab | undefined) => void (one && Object.assign(one, { mustRead: true }).prepare());
    const release = () => {
      const wasHolder = this.#queue[0] === tab;
      this.#queue = this.#queue.filter((one) => one !== tab);
      if (wasHolder) catchUp(this.#queue[0]);
    };
    return {
      user,
      prepare: tab.prepare,
      open: async (_snapshot, given) => {
        owner = given;
        this.#queue.push(tab);
        return [read(this.cells.keys())];
      },
      save: async ({ put, drop, floor }) => {
        if (this.isFull || !this.#queue.includes(tab)) throw new Error('the quota is exceeded');
        for (const [id, cell] of put) this.cells.set(id, structuredClone(cell));
        for (const id of drop) this.cells.delete(id);
        if (this.#queue[0] !== tab) return;
        this.floor = floor;
        if (this.unsent.length > 0) owner?.found(read(this.unsent));
      },
      close: async () => release(),
      release,
      back: () => {
        this.#queue.push(tab);
        catchUp(tab);
      },
    };
  }
}
