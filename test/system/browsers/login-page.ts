/** A page, or a worker of any kind, that connects to the path `/gossip`. */
import { connect } from '../../../src/client/index.browser.js';
import { sharedTabs } from '../../../src/transport/tabs/shared-tabs.js';

async function findUser(): Promise<string | undefined> {
  const client = connect('/gossip');
  await client.whenReady();
  await client.close();
  return client.user;
}

if (globalThis.document)
  Object.assign(globalThis, { client: connect({ gateways: '/gossip', WebSocket: sharedTabs() }) });
else {
  const report = (result: unknown) => new BroadcastChannel('workers').postMessage(result);
  const reported = findUser().then(report, (error) => report(String(error)));
  // A service worker lives only as long as an event.
  addEventListener('install', (event) => (event as Event & { waitUntil(work: unknown): void }).waitUntil(reported));
}
