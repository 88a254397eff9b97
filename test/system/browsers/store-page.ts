/** A page that shows a store, writes to it when a button is pressed, and keeps a second store in IndexedDB. */
import { createCluster, GossipError } from '../../../src/index.browser.js';
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';
import { createStore } from '../../../src/modules/store/store.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';
import { stateOf, writeAs } from '../runtime/store-behaviour.js';

const query = new URLSearchParams(location.search);
const who = query.get('who') ?? '';
const show = (id: string, text: string) => {
  (document.getElementById(id) as HTMLElement).textContent = text;
};
const press = (id: string, run: () => unknown) => document.getElementById(id)?.addEventListener('click', run);

const leaf = await createCluster({ transport: webSocketTransport({ gateways: query.getAll('gateway') }) });
await leaf.join();
const store = await createStore(leaf, { syncIntervalMs: 1000 });
await store.whenReady();
let round = 0;
press('write', () => writeAs(store, who, ++round));
store.watch({ prefix: '' }, () => show('state', stateOf(store)));
show('state', stateOf(store));

const name = `kept by ${who}`;
const open = () => createStore(leaf, { name, storage: indexedDbStorage({ name }) });
let kept = await open();
press('keep', async () => {
  writeAs(kept, who, 1);
  writeAs(kept, who, 2);
  await kept.flush();
  const before = stateOf(kept);
  // An open database refuses a second store.
  const second = await createStore(leaf, { name: 'second', storage: indexedDbStorage({ name }) }).catch((error) =>
    error instanceof GossipError ? error.code : 'another error',
  );
  await kept.close();
  kept = await open();
  show('kept', `${second} ${stateOf(kept) === before ? 'the same' : `${before} became`} ${stateOf(kept)}`);
});
