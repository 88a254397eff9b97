/**
 * The keys of a room in the storage of its Durable Object. A key and its value may have 2 MB together, and the store's
 * own limits keep an entry below 70 kB. See docs/internals/protocol/rooms.md.
 */
import { GossipError } from '../base/errors.js';
import { restoreNanoseconds, withNanoseconds } from '../modules/store/nanoseconds.js';
import type { StoredCell, StorePersistence } from '../modules/store/persistence.js';
import type { HubEnd } from '../subscriptions/port.js';
import type { ObjectStorage } from './platform.js';

const LAYOUT = 1;
const VERSION = 'isogossip/version';
const END = 'isogossip/end';
const FLOOR = 'isogossip/floor';
/** The entry's id follows as JSON, which escapes its NUL characters. */
const CELL = 'isogossip/cell/';

export class RoomStorage {
  #hasData: boolean;

  /** @throws GossipError `ERR_STORAGE` if a newer release has written it. */
  constructor(private readonly storage: ObjectStorage) {
    const version = storage.kv.get(VERSION);
    this.#hasData = version !== undefined;
    if (!this.#hasData || version === LAYOUT) return;
    const problem = `the room's storage has layout ${version}, but this release of isogossip reads only ${LAYOUT}`;
    throw new GossipError('ERR_STORAGE', `${problem}; deploy the newer release that wrote it`);
  }

  /** Whether the application has called `deleteAll()` since. The store in memory must then not be saved again. */
  get isErased(): boolean {
    return this.#hasData && this.storage.kv.get(VERSION) === undefined;
  }

  /** Removes the record of the last sleep, so that a crash leaves none. */
  takeEnd(): HubEnd | undefined {
    const end = this.storage.kv.get<HubEnd>(END);
    if (end) this.storage.kv.delete(END);
    return end;
  }

  saveEnd(end: HubEnd): void {
    this.#write(() => this.storage.kv.put(END, end));
  }

  get persistence(): StorePersistence {
    const { kv } = this.storage;
    return {
      soleWriter: '0000000000000001',
      async open() {
        const put = new Map<string, StoredCell>();
        for (const [key, cell] of kv.list<StoredCell>({ prefix: CELL }))
          put.set(JSON.parse(key.slice(CELL.length)), restoreNanoseconds(cell));
        return [{ put, drop: [], floor: kv.get<number>(FLOOR) ?? 0 }];
      },
      save: async ({ put, drop, floor }) => {
        this.#write(() => {
          for (const [id, cell] of put) kv.put(CELL + JSON.stringify(id), withNanoseconds(cell));
          for (const id of drop) kv.delete(CELL + JSON.stringify(id));
          if (floor !== (kv.get(FLOOR) ?? 0)) kv.put(FLOOR, floor);
        });
        await this.storage.sync();
      },
      async close() {},
    };
  }

  /** The version comes with the first data, so a refused visitor cannot make an object keep storage. */
  #write(write: () => void): void {
    const { kv } = this.storage;
    if (this.isErased) throw new GossipError('ERR_STORAGE', "the room's storage was deleted");
    this.storage.transactionSync(() => {
      if (!this.#hasData) kv.put(VERSION, LAYOUT);
      write();
    });
    this.#hasData = true;
  }
}
