/** A page that writes to a store when its link is clicked, and navigates away at once. */
import { createCluster } from '../../../src/index.browser.js';
import { createStore } from '../../../src/modules/store/store.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

const query = new URLSearchParams(location.search);
const way = query.get('way');
if (way) {
  const leaf = await createCluster({ transport: webSocketTransport({ gateways: query.getAll('gateway') }) });
  await leaf.join();
  const store = await createStore(leaf);
  await store.whenReady();
  const write = () => {
    for (let n = 0; n < 6; n++) void store.set(`${way} ${n}`, n);
  };
  document.querySelector('a')?.addEventListener('click', (event) => {
    // On a slow host a timer could still fire, and hide a write that depends on it.
    Object.assign(globalThis, { setTimeout: () => 0 });
    if (way === 'beforeunload') addEventListener('beforeunload', write);
    else write();
    if (way === 'link') return;
    event.preventDefault();
    history.replaceState(null, '', '/');
    if (way === 'reload') location.reload();
    else location.assign('/next');
  });
}
(document.getElementById('state') as HTMLElement).textContent = way ? 'ready' : 'arrived';
