/** Prints whether two HTTP members meet, and the error of a join over TLS. */
import { createCluster } from '../../../src/index.node.js';
import { httpTransport } from '../../../src/transport/http/http.node.js';
import { httpListener } from '../../../src/transport/http/listener.node.js';

const start = () => createCluster({ transport: httpTransport({ listen: httpListener({ bind: '127.0.0.1:0' }) }) });
const [ada, ben] = [await start(), await start()];
const failed = (error: Error) => error.message;
const meet = () => Promise.all([ada, ben].map((one) => one.waitFor({ members: 2 })));
const plain = await ben
  .join(ada.address)
  .then(meet)
  .then(() => 'met', failed);
const secure = await (await start()).join(ada.address.replace('http', 'https')).then(() => 'met', failed);
console.log(JSON.stringify({ plain, secure }));
process.exit();
