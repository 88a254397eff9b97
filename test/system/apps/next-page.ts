/** Runs in a tab of the Next.js example. It uses the page's own client, but none of its schemas. */
import { type Client, defineMessage, defineRequest } from '../../../src/client/index.js';

const client = () => (globalThis as unknown as { gossipClient: Client }).gossipClient;
const chat = defineMessage<object>('chat');
const outcome = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'allowed',
    (error) => error.code,
  );

const sockets: WebSocket[] = [];
globalThis.WebSocket = class extends WebSocket {
  constructor(url: string | URL, protocols?: string | string[]) {
    super(url, protocols);
    if (this.url.includes('/gossip')) sockets.push(this);
  }
};

const statuses: string[] = [];
const received: string[] = [];
const sent: Promise<string>[] = [];
let timer: ReturnType<typeof setInterval>;

const observer = {
  sockets: () => ({ opened: sockets.length, open: sockets.filter((one) => one.readyState === one.OPEN).length }),
  publish: (data: object) => outcome(client().publish('lobby', chat, data)),
  subscribe: (name: string, presence?: object) => outcome(client().subscribe(name, { presence })),
  add: (text: string) => outcome(client().request(defineRequest('addItem'), { key: crypto.randomUUID(), text })),
  statesOf: async (user: string) => (await client().subscribe('lobby')).users().get(user),
  reconnect: () => outcome(client().reconnect()),
  async watch(): Promise<void> {
    client().on('status', ({ status }) => statuses.push(status));
    const room = await client().subscribe('lobby');
    room.on(defineMessage<{ text: string }>('chat'), ({ data }) => received.push(data.text));
    room.on('gap', () => statuses.push('gap'));
  },
  seen: () => ({ statuses, received }),
  startSending(prefix: string): void {
    timer = setInterval(() => {
      const text = `${prefix} ${sent.length}`;
      sent.push(
        client()
          .publish('lobby', chat, { text })
          .then(() => text),
      );
    }, 200);
  },
  stopSending(): Promise<string[]> {
    clearInterval(timer);
    return Promise.all(sent);
  },
};

declare global {
  var roomObserver: typeof observer;
}
globalThis.roomObserver = observer;
