// A custom message type. All members must use the same number; the compiler checks the payload.
import { defineMessage } from 'isogossip';
import { start } from '../common/member.ts';
import { terminal } from '../common/terminal.ts';

const gossip = defineMessage<{ content: string }>(128);

const cluster = await start();
cluster.on(gossip, ({ data, from }) => console.log(`${from.id} says: ${data.content}`));
terminal(cluster, {
  gossip: (words) => cluster.broadcast(gossip, { content: words.join(' ') }),
});
