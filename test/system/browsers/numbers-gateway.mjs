/** A gateway in its own process, so that it can be killed. It joins the given address, and prints its id and URL. */
import { createCluster } from 'isogossip';
import { createGateway } from 'isogossip/gateway';
import { socketTransport } from 'isogossip/transport/socket';
import { webSocketListener } from 'isogossip/transport/websocket-listener';

const member = await createCluster({
  transport: socketTransport({ bind: '127.0.0.1:0' }),
  join: process.argv.slice(2),
});
const { url } = await createGateway(member, {
  listen: webSocketListener({ bind: '127.0.0.1:0' }),
  origins: '*',
  authorize: () => true,
  expose: '*',
});
console.log(`gateway ${member.id} at ${url}`);
