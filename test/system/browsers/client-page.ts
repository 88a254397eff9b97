/** Runs the client's scenario in a page and in its worker. With `?stay`, the page stays in a channel. */
import { connect } from '../../../src/client/index.browser.js';
import { runScenario } from '../../client/scenario.js';

const result =
  location.search === '?stay'
    ? connect({ gateways: '/gossip', ticket: 'cat' }).subscribe('room', { presence: 1 })
    : runScenario('/gossip');
if (typeof document === 'undefined') postMessage(await result);
else {
  const results = [await result];
  if (!location.search) {
    const worker = new Worker('/page.js', { type: 'module' });
    results.push(await new Promise((resolve) => worker.addEventListener('message', ({ data }) => resolve(data))));
  }
  (document.getElementById('state') as HTMLElement).textContent = JSON.stringify(results);
}
