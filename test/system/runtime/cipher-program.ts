/** Prints whether the cipher of `startCluster` refuses a modified packet, and what two members with a key exchange. */
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { defineRequest } from '../../../src/index.node.js';
import { startCluster } from '../../../src/server/server.node.js';

const cipher = aesGcm([new Uint8Array(32)]);
const sealed = await cipher.seal(Uint8Array.of(1), Uint8Array.of(2));
const isRefused = (await cipher.open(sealed, Uint8Array.of(3))) === undefined;

const echo = defineRequest('echo');
const options = { env: {}, bind: '127.0.0.1:0', key: 'ab'.repeat(32), logger: {} };
const [ada, ben] = [await startCluster(options), await startCluster(options)];
ada.handle(echo, ({ data }) => data);
await ben.join(ada.address);
console.log(JSON.stringify({ isRefused, response: await ben.request(ada.id, echo, 'hello') }));
await Promise.all([ada.leave(), ben.leave()]);
