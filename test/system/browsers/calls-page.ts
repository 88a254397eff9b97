/**
 * A page that makes valid and invalid calls, and shows the results as JSON. Its button reloads it, after which it uses
 * `sharedTabs()`.
 */
import { createCluster, defineMessage, type GossipError } from '../../../src/index.browser.js';
import { sharedTabs } from '../../../src/transport/tabs/shared-tabs.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

/** What a page shows. */
export interface Told {
  id: string;
  /** `cluster.status` before and after joining. */
  status: string[];
  /** The users of all alive members that have one, including this leaf. */
  users: string[];
  /** Whether `change` fired and `members()` changed, and whether `members()` is otherwise the same array. */
  lists: [changes: boolean, same: boolean];
  /** The result of each call, keyed by its fault. */
  ends: Record<string, string>;
}

const TEXT = defineMessage<string>(129);
const SECRET = defineMessage<string>(130);

const query = new URLSearchParams(location.search);
const life = Number(sessionStorage.life ?? 0);
const transport = webSocketTransport({
  gateways: query.getAll('gateway'),
  ticket: query.get('user') ?? '',
  ...(life > 0 && { WebSocket: sharedTabs() }),
});
const leaf = await createCluster({ transport });
const status: string[] = [leaf.status];
let changes = 0;
leaf.on('change', () => {
  changes++;
});
const before = leaf.members();
await leaf.join();
status.push(leaf.status);

const ended = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    ({ code }: GossipError) => code,
  );
const thrown = (call: () => void) => {
  try {
    call();
    return 'done';
  } catch (error) {
    return (error as GossipError).code;
  }
};
const ends: Record<string, string> = {
  nothing: await ended(leaf.broadcast(TEXT, 'hello')),
  'too large': await ended(leaf.broadcast(TEXT, 'x'.repeat(2000))),
  'too much metadata': thrown(() => leaf.setMetadata({ picture: 'x'.repeat(2000) })),
  'not allowed': await ended(leaf.broadcast(SECRET, 'hello')),
  'nobody there': await ended(leaf.send(crypto.randomUUID(), TEXT, 'hello')),
};
// 200 may be in flight, and 256 more queued.
ends['too many'] = await new Promise((resolve) => {
  for (let i = 0; i < 500; i++) leaf.broadcast(TEXT, 'many').catch(({ code }: GossipError) => resolve(code));
});

(document.getElementById('next') as HTMLElement).onclick = () => {
  sessionStorage.life = life + 1;
  location.reload();
};
const show = () => {
  const members = leaf.members();
  const told: Told = {
    id: leaf.id,
    status,
    users: leaf
      .members({ state: 'alive' })
      .flatMap(({ user }) => user ?? [])
      .sort(),
    lists: [changes > 0 && members !== before, members === leaf.members()],
    ends,
  };
  (document.getElementById('state') as HTMLElement).textContent = JSON.stringify(told);
};
leaf.on('change', show);
show();
