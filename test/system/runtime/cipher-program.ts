/** Prints why a member with a key does not start. */
import { startCluster } from '../../../src/server/server.node.js';

const options = { env: {}, bind: '127.0.0.1:0', key: 'ab'.repeat(32), logger: {} };
console.log(await startCluster(options).then((member) => member.leave(), String));
