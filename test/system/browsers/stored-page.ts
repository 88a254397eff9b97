/** A page without a gateway, which opens the databases that a test restores. */
import { peerDatabase } from '../../../src/cluster/peers/peer-database.js';
import { createCluster } from '../../../src/index.browser.js';
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import { createStore, type StoreOptions } from '../../../src/modules/store/store.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';
import { change, contentOf, entriesOf, readCopy } from '../../support/stored/content.js';
import { dump, restore } from '../../support/stored/indexed-db.js';

async function open(options: StoreOptions = {}) {
  // The site accepts no WebSocket.
  const gateways = [location.origin.replace('http', 'ws')];
  const cluster = await createCluster({ transport: webSocketTransport({ gateways }) });
  return createStore(cluster, { storage: indexedDbStorage({ name: 'app' }), ...options });
}

async function openAs(gateway: string, ticket: string, options: StoreOptions) {
  const leaf = await createCluster({ transport: webSocketTransport({ gateways: [gateway], ticket }) });
  await leaf.join();
  return createStore(leaf, { storage: indexedDbStorage({ name: 'app' }), ...options });
}

const stored = { open, openAs, readCopy, change, contentOf, entriesOf, dump, restore, peers: peerDatabase('app') };
Object.assign(globalThis, { stored });
export type StoredPage = typeof stored;
