/**
 * Runs every contract in Node, Deno or Bun, including those of `node:` modules. The first argument is the file for the JSON
 * report, and the others are gateway URLs.
 */
import { writeFileSync } from 'node:fs';
import process from 'node:process';
import { createCluster } from '../../../src/index.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import type { GatewayKind } from '../../support/contract/gateway.js';
import { startGatewayStage } from '../../support/contract/gateway-stage.js';
import { httpKind, nodeCipherKinds, socketKind, webSocketKind } from '../../support/contract/kinds.node.js';
import { runContracts } from './contracts.js';
import { bunServer, denoServer } from './own-servers.js';

const { bun, deno, node } = process.versions;
const [, , reportPath, one, two] = process.argv as [string, string, string, string, string];
const runtime = bun ? `Bun ${bun}` : deno ? `Deno ${deno}` : `Node ${node}`;
const ownServer = bun ? bunServer : deno ? denoServer : undefined;
const ownKinds = ownServer
  ? [{ ...webSocketKind, name: 'websocket, own server', create: () => webSocketTransport({ listen: ownServer() }) }]
  : [];
const leaf = {
  name: 'websocket',
  gateways: [one, two],
  start: (dial, options) => createCluster({ transport: webSocketTransport(dial), ...options }),
} satisfies GatewayKind;
const leaves: GatewayKind[] = [leaf];
if (ownServer) {
  const servers = { one: ownServer(), two: ownServer() };
  const { gateways } = await startGatewayStage((name) => servers[name]);
  leaves.push({ ...leaf, name: 'websocket, own server', gateways });
}
const report = await runContracts(runtime, {
  // Deno's node:crypto has no AES-192-GCM, so such a key gets the WebCrypto version, which has its own run.
  ciphers: deno ? nodeCipherKinds.map((kind) => ({ ...kind, keyBytes: [16, 32] })) : nodeCipherKinds,
  transports: [socketKind, httpKind, webSocketKind, ...ownKinds],
  leaves,
  watch: (uncaught) => void process.on('unhandledRejection', uncaught).on('uncaughtException', uncaught),
});
writeFileSync(reportPath, JSON.stringify(report));
// Sockets that outlive close() should fail a suite, not hang this program.
process.exit();
