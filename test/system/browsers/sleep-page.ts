/** A tab whose date can move on while `performance.now()` and its timers stand still, as in a device that sleeps. */
import { createCluster, defineMessage } from '../../../src/index.browser.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

const note = defineMessage<string>(129);
const query = new URLSearchParams(location.search);
const { now } = Date;
let sleptMs = 0;
Date.now = () => now() + sleptMs;

const leaf = await createCluster({ transport: webSocketTransport({ gateways: query.getAll('gateway') }) });
await leaf.join();

const state = document.getElementById('state') as HTMLElement;
const send = (text: string) =>
  leaf.broadcast(note, text).then(
    () => `${text}: resolved`,
    (error) => `${text}: ${error.code}`,
  );
document.querySelector('button')?.addEventListener('click', async () => {
  const before = send('before');
  sleptMs += Number(query.get('sleepMs'));
  state.textContent = (await Promise.all([before, send('after')])).join(', ');
});
state.textContent = 'ready';
