/** A page with a store in IndexedDB, whose leaf is admitted only once the test has named a user. */
import { createCluster } from '../../../src/index.browser.js';
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import { createStore } from '../../../src/modules/store/store.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';
import { change, contentOf } from '../../support/stored/content.js';
import { restore } from '../../support/stored/indexed-db.js';

async function open(gateway: string, user: string) {
  let ticket = '';
  const leaf = await createCluster({
    transport: webSocketTransport({ gateways: [gateway], ticket: async () => ticket }),
  });
  const opening = createStore(leaf, { storage: indexedDbStorage({ name: 'app' }) });
  const refused = new Promise<undefined>((resolve) => setTimeout(resolve, 500));
  const offline = (await Promise.race([opening, refused]))?.keys();
  ticket = user;
  await leaf.reconnect();
  return { store: await opening, offline };
}

const users = { open, change, contentOf, restore };
Object.assign(globalThis, { users });
export type UsersPage = typeof users;
