/** The tab's connection. It opens at the first call, so not during server rendering. */
import { type Client, connect } from 'isogossip/client';

// An edit runs this module again, and a second client would leave the first one's socket open.
const kept = globalThis as { gossipClient?: Client };
kept.gossipClient ??= connect('/gossip');
export const client: Client = kept.gossipClient;
