/**
 * The test agent for pages and all kinds of workers: a reconnecting socket and a leaf. A page calls it directly, and calls
 * a worker's agent through messages.
 */
import {
  type Cluster,
  type ClusterOptions,
  createCluster,
  defineMessage,
  defineRequest,
  type Metadata,
} from '../../../src/index.browser.js';
import { sharedTabs } from '../../../src/transport/tabs/shared-tabs.js';
import { type WebSocketLike, webSocketTransport } from '../../../src/transport/websocket/websocket.js';

const TEXT = defineMessage<string>(129);
const SUM = defineRequest<number[], number>(130);

/** A journal entry about a page or its leaf. Times are Unix milliseconds. */
export interface Entry {
  what: string;
  atMs: number;
  /** How long the leaf reported being away. */
  awayMs?: number;
}

/** The view that a leaf is expected to reach. */
export interface Known {
  /** Ids of members that are alive, and of those that are gone. */
  there: string[];
  gone: string[];
  /** One member's expected metadata entry. */
  of: string;
  key: string;
  value: number;
}

const journal: Entry[] = [];
const note = (what: string, more: Partial<Entry> = {}) => void journal.push({ what, atMs: Date.now(), ...more });

let socket: Promise<WebSocketLike>;
let leaf: Cluster;
let opened = 0;

const commands = {
  /** Opens a shared socket, and reopens it whenever it closes. */
  async open(url: string): Promise<void> {
    const Shared = sharedTabs();
    const dial = (): Promise<WebSocketLike> =>
      new Promise((resolve) => {
        const one = new Shared(url);
        one.addEventListener('open', () => {
          opened++;
          resolve(one);
        });
        one.addEventListener('close', () => {
          socket = dial();
          void socket.then(resolve);
        });
      });
    socket = dial();
    await socket;
  },

  /** How often the socket has opened. */
  opened: () => opened,

  /** Waits until the socket has opened `times` times. */
  async openedTimes(times: number): Promise<void> {
    while (opened < times) {
      const one = await socket;
      if (opened < times) await new Promise((resolve) => one.addEventListener('close', resolve));
    }
  },

  /** Resends until the echo arrives, because a closing socket loses messages. */
  async echo(text: string): Promise<string> {
    for (;;) {
      const one = await socket;
      const back = await new Promise<unknown>((resolve) => {
        one.addEventListener('message', ({ data }) => resolve(data));
        one.addEventListener('close', () => resolve(undefined));
        if (one.readyState === 1) one.send(text);
        else resolve(undefined);
      });
      if (back !== undefined) return String(back);
    }
  },

  /** Starts a leaf that handles `SUM` requests. */
  async leaf(
    urls: string | string[],
    shared = false,
    { ticket, ...own }: Pick<ClusterOptions, 'tags' | 'metadata'> & { ticket?: string } = {},
  ): Promise<string> {
    const transport = webSocketTransport({
      gateways: [urls].flat(),
      ticket,
      ...(shared ? { WebSocket: sharedTabs() } : {}),
    });
    leaf = await createCluster({ ...own, transport });
    leaf.on('state', ({ member }) => note(`${member.id === leaf.id ? 'self' : member.id} ${member.state}`));
    leaf.on('resumed', ({ awayMs }) => note('resumed', { awayMs }));
    leaf.on(TEXT, ({ data }) => note(data));
    leaf.handle(SUM, ({ data }) => data.reduce((a, b) => a + b));
    await leaf.join();
    return leaf.id;
  },

  /** Waits until the leaf sees all of them alive. */
  async sees(ids: string[]): Promise<boolean> {
    const events = leaf.events();
    const alive = () => ids.every((id) => leaf.member(id)?.state === 'alive');
    if (alive()) return true;
    for await (const _ of events) if (alive()) return true;
    return false;
  },

  /** Waits for the leaf's next `resumed` event. */
  async resumed(): Promise<boolean> {
    for await (const { type } of leaf.events()) if (type === 'resumed') return true;
    return false;
  },

  /** Waits until the leaf is attached and has the expected view. @returns that time. */
  async knows({ there, gone, key, value, of }: Known): Promise<number> {
    const events = leaf.events();
    const state = (id: string) => leaf.member(id)?.state;
    const known = () =>
      [leaf.id, ...there].every((id) => state(id) === 'alive') &&
      gone.every((id) => state(id) !== 'alive' && state(id) !== 'suspect') &&
      leaf.member(of)?.metadata[key] === value;
    while (!known()) await events.next();
    return Date.now();
  },

  /** Waits until a text has been received. */
  async hears(text: string): Promise<boolean> {
    const heard = () => journal.some(({ what }) => what === text);
    while (!heard()) await new Promise((resolve) => leaf.on(TEXT, resolve));
    return true;
  },

  /** Sends a text to one member, or broadcasts it. */
  say: (text: string, to?: string) => (to ? leaf.send(to, TEXT, text) : leaf.broadcast(TEXT, text)),

  change: (metadata: Metadata): void => leaf.setMetadata(metadata),

  journal: () => journal,

  /** Runs a 1 s timer, and records each interval above 30 s. */
  beats(): void {
    let lastMs = Date.now();
    const beat = () => {
      if (Date.now() - lastMs > 30_000) note('a timer was late', { awayMs: Date.now() - lastMs });
      lastMs = Date.now();
      setTimeout(beat, 1_000);
    };
    beat();
  },

  sum: (id: string, numbers: number[]): Promise<number> => leaf.request(id, SUM, numbers),

  leave: (): Promise<void> => leaf.leave(),
};

/** The command signatures, for tests. */
export type Commands = typeof commands;

interface Call {
  command: keyof Commands;
  args: unknown[];
}

async function answer(port: MessagePort, { command, args }: Call): Promise<void> {
  const run = commands[command] as (...args: unknown[]) => unknown;
  port.postMessage(
    await Promise.resolve(run(...args)).then(
      (value) => ({ value }),
      (error) => ({ error: String(error) }),
    ),
  );
}

/** The function that posts to the page's worker of each kind. */
const workers = new Map<string, (message: Call, ports: Transferable[]) => void>();

async function worker(
  kind: 'dedicated' | 'shared' | 'service',
): Promise<(message: Call, ports: Transferable[]) => void> {
  if (kind === 'dedicated') {
    const one = new Worker('/agent.js');
    return (message, ports) => one.postMessage(message, ports);
  }
  if (kind === 'shared') {
    const { port } = new SharedWorker('/agent.js');
    return (message, ports) => port.postMessage(message, ports);
  }
  await navigator.serviceWorker.register('/agent.js');
  const { active } = await navigator.serviceWorker.ready;
  return (message, ports) => active?.postMessage(message, ports);
}

const page = {
  ...commands,
  async inWorker(kind: 'dedicated' | 'shared' | 'service', command: keyof Commands, ...args: unknown[]) {
    const post = workers.get(kind) ?? (await worker(kind));
    workers.set(kind, post);
    const { port1, port2 } = new MessageChannel();
    const answered = new Promise<{ value?: unknown; error?: string }>((resolve) => {
      port1.onmessage = ({ data }) => resolve(data);
    });
    post({ command, args }, [port2]);
    const { value, error } = await answered;
    if (error) throw new Error(error);
    return value;
  },
};

/** The type of the global `agent` in test pages. */
export type Agent = typeof page;

if (globalThis.document) {
  Object.assign(globalThis, { agent: page });
  for (const type of ['freeze', 'resume']) document.addEventListener(type, () => note(type));
  document.addEventListener('visibilitychange', () => note(document.visibilityState));
  addEventListener('pageshow', ({ persisted }) => note(persisted ? 'restored' : 'loaded'));
  addEventListener('online', () => note('online'));
}
const onCall = (event: Event) => {
  const { data, ports } = event as MessageEvent<Call>;
  if (ports[0]) void answer(ports[0], data);
};
globalThis.addEventListener?.('message', onCall);
globalThis.addEventListener?.('connect', (event) => {
  const [port] = (event as MessageEvent).ports;
  if (port) port.onmessage = onCall;
});
