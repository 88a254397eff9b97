import { type Cluster, createCluster } from 'isogossip';
import { webSocketTransport } from 'isogossip/transport/websocket';

export const leaf = await createCluster({ transport: webSocketTransport({ gateways: '/gossip' }) });

// When Vite runs this module again, the previous leaf leaves.
if (import.meta.hot) {
  const previous: Cluster | undefined = import.meta.hot.data.leaf;
  import.meta.hot.data.leaf = leaf;
  await previous?.leave().catch(console.error); // it rejects if a store could not save
}
