/**
 * A page that calls what it may and what it may not, and shows what came of it as JSON. Its button reloads it; then it uses the
 * connection that tabs share.
 */
import { createCluster, defineMessage, type GossipError } from '../../../src/index.browser.js';
import { sharedTabs } from '../../../src/transport/tabs/shared-tabs.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

/** What a page shows. */
export interface Told {
  id: string;
  /** `cluster.status` before and after it was let in. */
  status: string[];
  /** The users of all living members that have one, itself included. */
  users: string[];
  /** How often `change` was told while its list of members became another one, and whether it is the same list when nothing changes. */
  lists: [changes: boolean, same: boolean];
  /** How calls ended, by what is wrong with them. */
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
// 200 may be on their way, and 256 more wait.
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
  (document.getElementById('state') as HTMLElement).innerText = JSON.stringify(told);
};
leaf.on('change', show);
show();
