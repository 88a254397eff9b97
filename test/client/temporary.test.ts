/** The flag `temporary` of a `RequestError`: a handler's reaches every caller, and a gateway callback's is ignored. */
import { expect, test } from 'vitest';
import { clientStreams, RequestError } from '../../src/client/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStreams, defineStream } from '../../src/modules/streams/index.js';
import { ask, chat, clientWorld, record } from './world.js';

const tokens = defineStream<null, number>('tokens');

test.each([true, false])('temporary: %s reaches every caller, and repeats nothing', async (temporary) => {
  const w = await clientWorld(2, { expose: [ask, tokens, { leaves: 'none' }] });
  const [{ cluster: front }, { cluster: back }] = w.servers;
  let runs = 0;
  const fail = () => {
    runs++;
    throw new RequestError('ERR_OVERLOADED', 'try later', { temporary });
  };
  const owner = await w.h.member({ tags: ['owner'], join: front.address });
  createRing(owner, { tag: 'owner' });
  for (const one of [back, owner]) one.handle(ask, fail);
  front.handle(ask, () => front.request(back.id, ask, null));
  const streams = createStreams(front);
  streams.handle(tokens, async function* () {
    yield 1;
    fail();
  });
  const [client, { leaf }] = [w.client('ada'), await w.leaf('ben')];
  await w.h.clock.advance(1000);
  const read = async (opened: Promise<AsyncIterable<number>>) => {
    for await (const _ of await opened);
  };
  const calls = [
    back.request(back.id, ask, null),
    front.request(back.id, ask, null),
    leaf.request(back.id, ask, null),
    client.request(ask, null),
    ...[front, leaf].map((one) => createRing(one, { tag: 'owner' }).request('key', ask, null)),
    read(streams.open(tokens, null)),
    read(createStreams(back).open(tokens, null, { member: front.id })),
    read(createStreams(leaf).open(tokens, null)),
    read(clientStreams(client).open(tokens, null)),
  ];
  const errors = await w.wait(Promise.all(calls.map((call) => call.catch((error) => error))));
  const expected = { name: 'RequestError', code: 'ERR_OVERLOADED', message: 'try later', temporary };
  expect([errors, runs]).toMatchObject([calls.map(() => expected), calls.length]);
});

test.each(['client', 'leaf'])("a gateway's callbacks ignore the flag, for a %s", async (kind) => {
  let calls = 0;
  const fail = () => {
    calls++;
    throw new RequestError('busy', 'try later', { temporary: true });
  };
  const w = await clientWorld(1, { snapshot: fail, sharedState: fail, onPublish: fail });
  const browser = kind === 'client' ? w.client('ada') : (await w.leaf('ada')).channels;
  const join = (name: string) => w.wait(browser.subscribe(name));
  const [board, list, room] = [await join('board'), await join('list'), await join('room')];
  const seen = [board, list].map(record);
  board.on('snapshot', () => {});
  list.on('state', () => {});
  await expect(w.wait(room.publish(chat, 1))).rejects.toMatchObject({ code: 'busy', temporary: false });
  await w.h.clock.advance(10_000);
  expect([seen, calls]).toEqual([[['CLOSED busy'], ['CLOSED busy']], 3]);
});
