/** Cases for the `session` of `authorize`. The suite `guards` also runs them, each time without one check. */
import { inspect } from 'node:util';
import { expect } from 'vitest';
import { clientStreams } from '../../src/client/index.js';
import type { Admission, GatewayInput } from '../../src/gateway/gateway.js';
import type { Member } from '../../src/index.js';
import { createStreams, defineStream } from '../../src/modules/streams/index.js';
import { type KINDS, openLeaf, startBrowser } from '../client/both-kinds.js';
import { ask, chat, clientWorld, record } from '../client/world.js';
import { code } from '../support/cluster-harness.js';

export type Kind = (typeof KINDS)[number];

const SECRET = 'the-secret-of-a-session';
const words = defineStream<null, unknown>('words');

/** Ada uses every callback and handler of one server, and Ben listens at another. Each passes `from` to `seen`. */
async function callEverything(kind: Kind, session: unknown, seen: (name: string, from: Partial<Member>) => void) {
  const traces: unknown[] = [];
  const frames: Uint8Array[] = [];
  const show = (name: string, from: Partial<Member>) => {
    if (from.user === 'ada') seen(name, from);
    return [from, { ...from }, structuredClone(from), JSON.stringify(from), inspect(from)];
  };
  const options: GatewayInput = {
    expose: [chat, ask, words, { leaves: 'none' }],
    authorize: ({ ticket }) => ({ user: ticket, session }),
    authorizeChannel: (from) => !!show('authorizeChannel', from),
    onPublish: ({ from, replace }) => replace(show('onPublish', from)),
    onPresence: ({ from, replace }) => replace(show('onPresence', from)),
    snapshot: (from) => show('snapshot', from),
    sharedState: (from) => ({ entries: () => [['from', show('sharedState', from)]], watch: () => () => {} }),
    policy: { send: (from) => !!show('send', from), see: (from) => !!show('see', from) },
  };
  const w = await clientWorld(0, options, { tracing: { around: (call, run) => traces.push(call) && run() } });
  const { network } = w.h;
  const transport = network.transport.bind(network);
  network.transport = (given) => {
    const own = transport(given);
    const send = own.send.bind(own);
    own.send = (to, frame, ...more) => {
      frames.push(frame.slice());
      return send(to, frame, ...more);
    };
    return own;
  };
  const { cluster, gateway } = await w.addServer();
  await w.addServer();
  for (const event of ['connected', 'subscribed', 'unsubscribed', 'disconnected'] as const)
    gateway.on(event, (from) => cluster.logger.info(event, { from: show(event, from).slice(1) }));
  cluster.handle(ask, ({ data, from }) => {
    if (data === 'fail') throw new Error('it failed', { cause: from });
    return show('request', from);
  });
  createStreams(cluster).handle(words, async function* ({ from }) {
    yield show('stream', from);
  });

  const ben = w.client('ben', 1);
  const heard = record(await w.wait(ben.subscribe('room')));
  const ada = kind === 'leaf' ? await openLeaf(w, async () => 'ada') : w.client('ada');
  const room = await w.wait(ada.subscribe('room', { presence: {} }));
  room.on('snapshot', () => {});
  room.on('state', () => {});
  await w.wait(room.publish(chat, 'hello'));
  await w.wait(ada.request(ask, null));
  await expect(w.wait(ada.request(ask, 'fail'))).rejects.toEqual(code('ERR_HANDLER'));
  const streams = 'leaf' in ada ? createStreams(ada.leaf) : clientStreams(ada);
  await w.wait((await w.wait(streams.open(words, null))).getReader().read());
  await w.h.clock.advance(500);
  await w.wait(ada.close());
  await w.h.clock.advance(500);
  expect(heard).toHaveLength(1);
  const text = (value: unknown) => inspect(value, { depth: 20, showHidden: true, maxArrayLength: null });
  return {
    servers: Buffer.concat(frames).toString(),
    browsers: Buffer.concat([...ada.route.received, ...ben.route.received]).toString(),
    logs: text(w.servers.map(({ log }) => [log.lines, log.fields])),
    traces: text(traces),
    members: text(w.servers.map((server) => server.cluster.members())),
  };
}

async function verdictsOf(kind: Kind, results: Admission[]): Promise<unknown[]> {
  const { w, logIn } = await startBrowser(kind, '0', { authorize: ({ ticket }) => results[Number(ticket)] });
  const verdicts = [];
  for (const at of results.keys())
    verdicts.push(
      await w.wait(
        logIn(`${at}`).then(
          () => 'admitted',
          (error) => error.code,
        ),
        30_000,
      ),
    );
  return verdicts;
}

export const SESSION_CASES = {
  async 'every callback and handler gets the session'(kind: Kind) {
    const session = { role: 'admin' };
    const names = new Set<string>();
    await callEverything(kind, session, (name, from) => names.add(from.session === session ? name : `not ${name}`));
    const callbacks = [
      'authorizeChannel',
      'onPublish',
      'onPresence',
      'snapshot',
      'sharedState',
      'send',
      'request',
      'stream',
    ];
    const events = ['connected', 'subscribed', 'unsubscribed', 'disconnected'];
    expect(names).toEqual(new Set([...callbacks, ...events, ...(kind === 'leaf' ? ['see'] : [])]));
    expect(Object.isFrozen(session)).toBe(false);
  },

  async 'a console that shows hidden properties omits the session'(kind: Kind) {
    const printed: string[] = [];
    await callEverything(kind, { token: SECRET }, (_name, from) => printed.push(inspect(from, { showHidden: true })));
    expect(printed.join()).toContain('ada');
    expect(printed.join()).not.toContain(SECRET);
  },

  async 'without a session, from has no such property'(kind: Kind) {
    const found = new Set<boolean>();
    await callEverything(kind, undefined, (_name, from) => found.add('session' in from));
    expect([...found]).toEqual([false]);
  },

  async 'no frame, log or trace contains the session'(kind: Kind) {
    for (const [place, text] of Object.entries(await callEverything(kind, { token: SECRET }, () => {}))) {
      if (place !== 'members') expect(text, place).toContain('ada');
      expect(text.includes(SECRET), place).toBe(false);
    }
  },

  async 'a session without a user refuses the visitor'(kind: Kind) {
    const results = [
      { session: {} },
      { user: undefined, session: 0 },
      { user: '', session: {} },
      { tags: ['user=ada'], session: false },
    ];
    expect(await verdictsOf(kind, results)).toEqual(results.map(() => 'ERR_REFUSED'));
  },

  async 'an absent session alone refuses the visitor'(kind: Kind) {
    const results = [{ session: null }, { session: undefined }, { session: null, account: null }];
    expect(await verdictsOf(kind, results)).toEqual(results.map(() => 'ERR_REFUSED'));
  },

  async 'other results of authorize still admit the visitor'(kind: Kind) {
    const results = [{}, { tags: [], session: null }];
    expect(await verdictsOf(kind, results)).toEqual(results.map(() => 'admitted'));
  },

  async 'a renewal or a logout replaces the session'(kind: Kind) {
    let session = 'admin';
    const { w, client, cluster, logIn } = await startBrowser(kind, 'ada', {
      authorize: ({ ticket }): Admission | true =>
        !ticket || { user: ticket, session, expiresAt: w.h.clock.epochMs + w.h.clock.now() + 10_000 },
    });
    cluster.handle(ask, ({ from }) => from.session);
    await w.wait(client.whenReady());
    expect(await w.wait(client.request(ask, null))).toBe('admin');
    session = 'reader';
    await w.h.clock.advance(11_000);
    expect(await w.wait(client.request(ask, null))).toBe('reader');
    if (kind === 'leaf') return expect(w.wait(logIn(''))).rejects.toThrow('belongs to another user');
    await w.wait(logIn(''));
    expect(await w.wait(client.request(ask, null))).toBe(null);
  },

  async 'a delayed request keeps the login that sent it'(kind: Kind) {
    // A leaf's id passes to another user only if it is fixed, and a new page takes it.
    const fixed = kind === 'leaf' && { id: '01900000-0000-7000-8000-000000000001' };
    const { w, client, cluster, logIn } = await startBrowser(kind, 'ada', {
      authorize: ({ ticket }) => ({ user: ticket, session: `of ${ticket}`, ...fixed }),
    });
    const calls: unknown[] = [];
    cluster.handle(ask, ({ data, from }) => calls.push([data, from.user, from.session, from.tags]));
    await w.wait(client.whenReady());
    // The handler starts after the next login, with the member as it is listed then.
    const { responder } = cluster.shell;
    const respond = responder.respond.bind(responder);
    responder.respond = (effect, from) =>
      w.h.clock.schedule(2000, () => respond(effect, cluster.shell.member(effect.from) ?? from));
    client.request(ask, 1).catch(() => {});
    await w.h.clock.advance(100);
    const next = fixed ? await openLeaf(w, async () => 'ben') : client;
    await w.wait(fixed ? next.whenReady() : logIn('ben'));
    await w.wait(next.request(ask, 2));
    expect(calls).toEqual([
      [1, 'ada', 'of ada', ['user=ada']],
      [2, 'ben', 'of ben', ['user=ben']],
    ]);
  },
};
