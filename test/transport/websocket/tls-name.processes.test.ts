/** A `wss://` name with several addresses. It runs in a child process, which can trust the test certificate. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const fixture = (name: string) => fileURLToPath(new URL(`../../support/fixtures/${name}`, import.meta.url));

const PROGRAM = `
  import { once } from 'node:events';
  import { readFileSync } from 'node:fs';
  import { createServer } from 'node:https';
  import { createCluster } from 'isogossip';
  import { webSocketTransport } from 'isogossip/transport/websocket';
  import { webSocketListener } from 'isogossip/transport/websocket-listener';

  const server = createServer({ cert: readFileSync(process.env.CERT), key: readFileSync(process.env.KEY) });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address();
  const advertise = 'wss://127.0.0.1:' + port + '/';
  const transport = webSocketTransport({ advertise, listen: webSocketListener({ server }) });
  await createCluster({ transport, allowUnencrypted: true });
  const lookupIp = async (name) => (name === 'gossip.test' ? ['127.0.0.2', '127.0.0.1'] : []);
  const listen = webSocketListener({ bind: '127.0.0.1:0' });
  const member = await createCluster({ transport: webSocketTransport({ listen, resolver: { lookupIp } }) });
  const join = (url) => member.join(url).catch((error) => error.message);
  const wrong = await join('wss://other.test:' + port + '/#ip=127.0.0.1');
  console.log(JSON.stringify([wrong, await join('wss://gossip.test:' + port + '/')]));
  process.exit();
`;

test('dials each address, and verifies the certificate for the name', async () => {
  const CERT = fixture('test-cert.pem');
  const env = { CERT, KEY: fixture('test-key.pem'), NODE_EXTRA_CA_CERTS: CERT };
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', PROGRAM], { env });
  // The certificate covers 127.0.0.1, which must not be enough.
  expect(JSON.parse(stdout)).toEqual([expect.stringMatching(/other\.test.* is not in the cert/), 1]);
}, 30_000);
