/** A page that starts with one gateway, joins another, and remembers both. It shows its gateway and the saved peers. */
import { peerDatabase } from '../../../src/cluster/peers/peer-database.js';
import { createCluster } from '../../../src/index.browser.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

const query = new URLSearchParams(location.search);
const gateways = query.getAll('gateway');
const leaf = await createCluster({ transport: webSocketTransport({ gateways }), rememberPeers: 'test' });
document.getElementById('tell')?.addEventListener('click', () => void leaf.join(query.get('other') ?? ''));
document.getElementById('reload')?.addEventListener('click', () => location.reload());
setInterval(async () => {
  const kept = await peerDatabase('test').load();
  const where = leaf.status === 'connected' ? leaf.address.split('#')[0] : 'nowhere';
  (document.getElementById('state') as HTMLElement).textContent = `at ${where}, keeps ${kept.join(' ')}`;
}, 100);
