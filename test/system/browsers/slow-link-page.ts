/** A tab that uploads a large and a short message, and lists the sizes of those that it receives. */
import { createCluster, defineMessage } from '../../../src/index.browser.js';
import { sharedTabs } from '../../../src/transport/tabs/shared-tabs.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

const file = defineMessage<Uint8Array>(129);
const query = new URLSearchParams(location.search);
const transport = webSocketTransport({
  gateways: query.getAll('gateway'),
  ...(query.get('shared') === 'true' && { WebSocket: sharedTabs() }),
});
const leaf = await createCluster({ transport });
const sizes: number[] = [];
leaf.on(file, ({ data }) => {
  sizes.push(data.length);
  (document.getElementById('state') as HTMLElement).textContent = sizes.join();
});
await Promise.all([Number(query.get('bytes')), 5].map((size) => leaf.broadcast(file, new Uint8Array(size))));
