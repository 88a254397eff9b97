/** A page with a leaf and a store in IndexedDB. It counts its loads in the store. */
import { createCluster } from '../../../src/index.browser.js';
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import { createStore } from '../../../src/modules/store/store.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

const query = new URLSearchParams(location.search);
const id = query.get('id');
const transport = webSocketTransport({ gateways: query.getAll('gateway') });
const leaf = await createCluster({ transport, ...(id && { id }) });
await leaf.join();
const store = await createStore(leaf, { storage: indexedDbStorage({ name: 'loads' }) });
const loads = Number(store.get('loads') ?? 0) + 1;
await store.set('loads', loads);
await store.flush();
const state = document.getElementById('state') as HTMLElement;
state.textContent = `load ${loads}, secure: ${isSecureContext}`;
leaf.on('resumed', () => {
  state.textContent = 'resumed';
});
