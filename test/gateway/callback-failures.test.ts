/** Exceptions in the callbacks of a gateway reach its log, whatever has failed before. */
import { expect, test, vi } from 'vitest';
import { defineMessage, defineRequest, type Schema } from '../../src/index.js';
import { ask, clientWorld, type Server } from '../client/world.js';
import { failing } from '../support/cluster-harness.js';

const ignore = () => {};
const fail = (message: unknown) => failing(String(message))();

/** The failures that were logged with their stack, as `handler: message`. */
const logged = ({ log }: Server) =>
  log.fields.filter((fields) => fields?.stack).map((fields) => `${fields?.handler}: ${fields?.error}`);

test('logs each cause of authorize and authorizeChannel once', async () => {
  // A client may retry before it is closed, so the number of failures varies.
  const failure = vi.fn(fail);
  const w = await clientWorld(1, {
    authorize: ({ ticket }) => (ticket === 'ada' ? { user: ticket } : failure(ticket)),
    authorizeChannel: (_from, name) => failure(name),
  });
  const ada = w.client('ada');
  for (const cause of ['one', 'two', 'one']) {
    const other = w.client(cause);
    await w.wait(other.whenReady().catch(ignore));
    await w.wait(other.close());
    await w.wait(ada.subscribe(cause).catch(ignore));
  }
  const [server] = w.servers;
  expect(logged(server)).toEqual([
    'authorize: one',
    'authorizeChannel: one',
    'authorize: two',
    'authorizeChannel: two',
  ]);
  expect(failure.mock.calls.length).toBeGreaterThanOrEqual(6);
  expect(server.cluster.stats()).toMatchObject({ authorizeFailed: failure.mock.calls.length, handlersFailed: 0 });
  const reasons = server.cluster.health().reasons.filter((reason) => reason.startsWith('authorize'));
  expect(reasons).toEqual(['authorize failed: one', 'authorizeChannel failed: one']);
});

test('logs each cause of policy.send and policy.see', async () => {
  const w = await clientWorld(1, {
    policy: { send: ({ user }) => fail(user), see: ({ user }) => user !== 'cyd' || fail(user) },
  });
  const [server] = w.servers;
  await w.wait(w.client('ada').request(ask, null).catch(ignore));
  const { leaf } = await w.leaf('ben');
  await w.wait(leaf.request(server.cluster.id, ask, null).catch(ignore));
  await w.leaf('cyd');
  expect(logged(server)).toEqual(expect.arrayContaining(['policy: ada', 'policy: ben', 'policy: cyd']));
});

test('logs the exceptions of schemas after invalid data', async () => {
  const validate = (value: unknown) => (value === 'invalid' ? { issues: [{ message: 'no' }] } : fail(value));
  const schema: Schema = { '~standard': { version: 1, vendor: 'test', validate } };
  const note = defineMessage('note', schema);
  const save = defineRequest('save', { request: schema });
  const w = await clientWorld(1, { expose: [note, save], presence: schema });
  const [server] = w.servers;
  const { cluster } = server;
  cluster.handle(save, ignore);
  cluster.on(note, ignore);
  const ada = w.client('ada');
  const room = await w.wait(ada.subscribe('room'));
  for (const data of ['invalid', 'boom']) {
    await w.wait(room.publish(note, data).catch(ignore));
    await w.wait(ada.request(save, data).catch(ignore));
    await w.wait(ada.subscribe(data, { presence: data }).catch(ignore));
  }
  await w.wait(cluster.send(cluster.id, defineMessage('note'), 'direct'));
  await w.h.clock.advance(10);
  expect(logged(server)).toEqual([
    'schema of note: boom',
    'schema of save: boom',
    'schema of presence: boom',
    'schema of note: direct',
  ]);
  expect(cluster.stats()).toMatchObject({ messagesInvalid: 5, requestsInvalid: 2, handlersFailed: 0 });
});
