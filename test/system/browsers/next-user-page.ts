/** A page with a leaf, its saved store and a client, all on shared tabs. The cookie `user` stands for the ticket. */
import { connect } from '../../../src/client/index.browser.js';
import { createCluster } from '../../../src/index.browser.js';
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import { createStore } from '../../../src/modules/store/store.js';
import { sharedTabs } from '../../../src/transport/tabs/shared-tabs.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';

const ticket = () => document.cookie.split('=')[1] ?? '';
const options = { gateways: '/gossip', ticket, WebSocket: sharedTabs() };
const leaf = await createCluster({ transport: webSocketTransport(options), metadata: { email: `${ticket()}@mail` } });
const store = await createStore(leaf, { name: 'notes', storage: indexedDbStorage({ name: 'notes' }) });
const client = connect(options);
const room = await client.subscribe('room', { presence: { name: ticket() } });
await leaf.join();

const reconnect = () =>
  Promise.all(
    [leaf, client].map((one) =>
      one.reconnect().then(
        () => 'admitted',
        ({ message }) => message,
      ),
    ),
  );
Object.assign(globalThis, { leaf, store, room, reconnect });
