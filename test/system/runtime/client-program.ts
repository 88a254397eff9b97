/**
 * For Node.js, Deno and Bun. With a URL it runs the client's scenario there, prints the result and ends
 * by itself. Without one it starts a gateway on the server of Deno or Bun, and prints its URL.
 */
import { runScenario } from '../../client/scenario.js';
import { startScenarioGateway } from '../../client/scenario-gateway.js';
import { bunServer, denoServer } from './own-servers.js';

const [url] = process.argv.slice(2);
if (url) console.log(JSON.stringify(await runScenario(url)));
else {
  const { gateway } = await startScenarioGateway({ listen: 'Deno' in globalThis ? denoServer() : bunServer() });
  console.log(gateway.url);
}
