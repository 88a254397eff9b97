/** Checks a leaf's storage that has a copy of the store for each user. */
import { expect, onTestFinished } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createCluster } from '../../../src/index.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import type { readCopy } from './content.js';
import { CHANGED, CONTENT, expectEntries } from './fixtures.js';

/** A gateway that has no replica to learn from. A ticket is the user's name, or `guest`. @returns its URL. */
async function startGateway(): Promise<string> {
  const listen = () => webSocketListener({ bind: '127.0.0.1:0' });
  const cluster = await createCluster({ transport: webSocketTransport({ listen: listen() }), logger: {} });
  onTestFinished(() => cluster.close());
  const { url } = await createGateway(cluster, {
    listen: listen(),
    origins: '*',
    authorize: ({ ticket }) => ticket === 'guest' || { user: ticket },
    expose: [{ store: 'default', write: true }],
  });
  return url;
}

/** @param visit - opens the restored fixture in a leaf with this ticket, and calls `readCopy`. */
export async function expectCopies(
  commit: string,
  name: string,
  visit: (gateway: string, ticket: string, changes: boolean) => ReturnType<typeof readCopy>,
): Promise<void> {
  const gateway = await startGateway();
  // The guest came last, so the next user takes over that copy.
  for (const [ticket, owner] of Object.entries({ guest: 'guest', cy: 'guest', ben: 'ben', ada: 'ada' })) {
    const { entries, content } = await visit(gateway, ticket, ticket !== 'guest');
    expectEntries(entries, commit, `${name}.${owner}`);
    expect(content).toEqual(CONTENT);
  }
  for (const user of ['cy', 'ben', 'ada']) expect((await visit(gateway, user, false)).content).toEqual(CHANGED);
}
