/**
 * Browsers follow their user's map in a store, which every server writes. Each map that a browser shows is one that
 * its gateway's replica has had, and no earlier one than the last from that replica. In the end it equals the store.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Subscription } from '../../../../src/client/index.js';
import type { GatewayOptions } from '../../../../src/gateway/gateway.js';
import { createStore, type Store } from '../../../../src/modules/store/store.js';
import type { Application, Browser, Server, Workload } from '../application.js';
import { Unavailable } from '../operations.js';
import { USERS } from './logins.js';

/** A map of these takes several packets. */
const KEYS = 24;
const TEXT = 'x'.repeat(3000);
/** An extra entry, which names the replica and the user. */
const ORIGIN = 'origin';

interface Note {
  readonly n: number;
  readonly text?: string;
}
type Notes = ReadonlyMap<string, Note>;

interface Page {
  user: string;
  notes: Notes;
  origin?: string | undefined;
  /** By origin, the place in its history that the page has reached. */
  readonly reached: Map<string, number>;
}

const summaryOf = (notes: Iterable<[string, Note]>) =>
  Array.from(notes, ([key, { n }]) => `${key}=${n}`)
    .sort()
    .join();

export class SharedStates implements Workload {
  /** How long an admission lasts. */
  accessMs = 3_600_000;
  admissions = 0;
  readonly #stores = new Map<Server, Promise<Store>>();
  /** By origin, every state that the map has had. */
  readonly #histories = new Map<string, string[]>();
  readonly #pages = new Map<Browser, Page>();
  #written = 0;

  readonly gatewayOptions: GatewayOptions = {
    authorize: ({ ticket }) => {
      this.admissions++;
      return { user: this.#userOf(ticket), expiresAt: Date.now() + this.accessMs };
    },
    sharedState: async (from) => {
      // A scenario may replace `authorize` with one that returns the browser's name.
      const user = this.#userOf(from.user) ?? (from.user as string);
      const server = this.app.world.time.current as Server;
      const map = (await (this.#stores.get(server) as Promise<Store>)).map<Note>(user);
      return {
        entries: () => [...map.entries(), [ORIGIN, { n: 0, text: `${server.name} ${user}` }]],
        watch: (handler) => map.watch(handler),
      };
    },
  };

  constructor(private readonly app: Application) {}

  #userOf(browser: string | undefined): string | undefined {
    return [...this.#pages].find(([{ name }]) => name === browser)?.[1].user;
  }

  async server(server: Server): Promise<void> {
    const opening = createStore(server.cluster, { name: 'notes', serverOnly: true, durable: false });
    this.#stores.set(server, opening);
    const store = await opening;
    for (const user of USERS) {
      const map = store.map<Note>(user);
      const notes = new Map(map.entries());
      const history = [summaryOf(notes)];
      this.#histories.set(`${server.name} ${user}`, history);
      map.watch((key, note) => {
        if (note) notes.set(key, note);
        else notes.delete(key);
        history.push(summaryOf(notes));
      });
      server.repeat(`write for ${user}`, 400, async () => {
        const n = ++this.#written;
        const key = () => `note ${Math.floor(Math.random() * KEYS)}`;
        // All servers write this key, so their replicas see different orders.
        await map.set('latest', { n });
        await (n % 5 === 0 ? map.delete(key()) : map.set(key(), { n, text: TEXT }));
      });
    }
  }

  client(browser: Browser): void {
    const page: Page = { user: USERS[this.#pages.size % USERS.length] as string, notes: new Map(), reached: new Map() };
    this.#pages.set(browser, page);
    let room: Subscription | undefined;
    let before = page.notes;
    browser.repeat('shared state', 2000, async () => {
      if (!room) {
        room = await browser.client.subscribe('notes');
        room.on<Note>('state', (notes, changedKeys) => this.#show(browser, page, notes, changedKeys));
      }
      if (!room.receiving || page.notes === before) throw new Unavailable('the notes do not change');
      before = page.notes;
    });
  }

  #show({ name }: Browser, page: Page, notes: Notes, changedKeys: readonly string[]): void {
    const fail = (text: string) => this.app.fail(`${name} ${text}`);
    const keys = [...new Set([...page.notes.keys(), ...notes.keys()])];
    const changed = keys.filter((key) => !isDeepStrictEqual(notes.get(key), page.notes.get(key)));
    if (!isDeepStrictEqual(changed.sort(), [...changedKeys].sort())) fail(`was told ${changedKeys}, not ${changed}`);
    const [former, origin] = [page.origin, notes.get(ORIGIN)?.text];
    Object.assign(page, { notes, origin });
    if (!origin) return void (notes.size > 0 && fail('shows a part of a map'));
    if (!origin.endsWith(page.user)) fail(`shows the map of ${origin} to ${page.user}`);
    if (former && !former.endsWith(page.user)) fail(`kept the map of ${former} until the next one arrived`);
    const history = this.#histories.get(origin) ?? [];
    const summary = summaryOf([...notes].filter(([key]) => key !== ORIGIN));
    const at = history.indexOf(summary, page.reached.get(origin));
    if (at < 0) fail(history.includes(summary) ? `went backward at ${origin}` : `shows a map that ${origin} never had`);
    if (former && !summary) fail(`went back to an empty map at ${origin}`);
    page.reached.set(origin, at);
  }

  /** The next user logs in, without a page load. */
  changeUser(browser: Browser): Promise<void> {
    const page = this.#pages.get(browser) as Page;
    return browser.run(() => {
      page.user = USERS.find((user) => user !== page.user) as string;
      this.app.log(`${browser.name} changes to ${page.user}`);
      return browser.client.reconnect().catch(() => {});
    });
  }

  verify(): void {
    for (const [{ name }, { user, notes }] of this.#pages) {
      const shown = summaryOf([...notes].filter(([key]) => key !== ORIGIN));
      for (const server of this.app.servers.filter(({ isRunning }) => isRunning)) {
        const stored = this.#histories.get(`${server.name} ${user}`)?.at(-1);
        if (shown !== stored) this.app.fail(`${name} shows ${shown}, and ${server.name} has ${stored}`);
      }
    }
  }
}
