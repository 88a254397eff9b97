/** The server decides who a browser is, and what it publishes. */
import { describe, expect, test } from 'vitest';
import { KINDS } from '../client/both-kinds.js';
import { ask, clientWorld } from '../client/world.js';
import { REPLACE_CASES } from './replace-cases.js';
import { SESSION_CASES } from './session-cases.js';

describe.each(KINDS)('a %s', (kind) => {
  test.each(Object.entries({ ...SESSION_CASES, ...REPLACE_CASES }))('%s', (_name, run) => run(kind));
});

test('a handler on another server gets no session', async () => {
  const w = await clientWorld(2, { authorize: ({ ticket }) => ({ user: ticket, session: 'admin' }) });
  const { leaf } = await w.leaf('ada');
  for (const { cluster } of w.servers) cluster.handle(ask, ({ from }) => `${from.user} ${from.session}`);
  const responses = w.servers.map(({ cluster }) => leaf.request(cluster.id, ask, null));
  expect(await w.wait(Promise.all(responses))).toEqual(['ada admin', 'ada undefined']);
  expect(leaf.self.via).toBe(w.servers[0].cluster.id);
});

test('a leaf with a session shows its current metadata', async () => {
  const w = await clientWorld(1, { authorize: ({ ticket }) => ({ user: ticket, session: 'admin' }) });
  const { leaf } = await w.leaf('ada');
  const { cluster } = w.servers[0];
  cluster.handle(ask, ({ from }) => [from.session, from.metadata.page]);
  for (const page of ['home', 'cart']) {
    leaf.setMetadata({ page });
    await w.h.clock.advance(2000);
    expect(await w.wait(leaf.request(cluster.id, ask, null))).toEqual(['admin', page]);
  }
});
