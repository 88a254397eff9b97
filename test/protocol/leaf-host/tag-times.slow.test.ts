/** A replay has no broadcast from before the leaf had its tag. */
import { expect, onTestFinished, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { defineMessage } from '../../../src/index.js';
import { createTestCluster } from '../../../src/testing/index.js';

const chat = defineMessage<string>('chat');
const QUIET = { debug() {}, info() {}, warn() {}, error() {} };

/** Ada is in the room blue, and Ben in red. Both start at the first of two gateways. */
async function start() {
  const cluster = await createTestCluster(2, { logger: QUIET });
  onTestFinished(() => cluster.close());
  const gateways = await Promise.all(
    cluster.members.map((member, index) =>
      createGateway(member, {
        url: `ws://gateway${index}/`,
        authorize: ({ ticket }) => ({ user: ticket.slice(0, 3), tags: [ticket.slice(3)] }),
        expose: [{ leaves: 'same-tag' }, { message: chat, broadcast: true }],
      }),
    ),
  );
  const within = (ms: number, call: Promise<unknown>) => Promise.all([call, cluster.advance(ms)]);
  const open = async (user: string, room: string) => {
    const state = { room, gateway: 0, heard: [] as string[] };
    const tab = await cluster.addLeaf(
      { accept: (socket, info) => gateways[state.gateway]?.accept(socket, info) } as (typeof gateways)[number],
      { ticket: () => user + state.room, logger: QUIET },
    );
    tab.on(chat, ({ data }) => void state.heard.push(data));
    tab.on('gap', () => void state.heard.push('gap'));
    const move = (to: string, gateway = 0, ms = 500) => {
      Object.assign(state, { room: to, gateway });
      return within(ms, tab.reconnect());
    };
    return { tab, heard: state.heard, move };
  };
  const [ada, ben] = [await open('ada', 'blue'), await open('ben', 'red')];
  await cluster.advance(20_000);
  const say = (text: string, tag = 'blue') => within(500, ada.tab.broadcast(chat, text, tag ? { tag } : {}));
  return { cluster, ada, ben, say };
}

test.each([
  ['blue', 0],
  ['blue', 1],
  ['', 0],
  ['', 1],
])('a tab that moves hears nothing earlier (tag %j, gateway %i)', async (tag, gateway) => {
  const { ben, say } = await start();
  await say('before', tag);
  await ben.move('blue', gateway);
  await ben.move('blue', gateway);
  await say('after', tag);
  expect(ben.heard).toEqual(['after']);
});

test('a tab that moves hears no earlier broadcast of a server', async () => {
  const { cluster, ben } = await start();
  const say = (text: string) =>
    Promise.all([cluster.members[1]?.broadcast(chat, text, { tag: 'blue' }), cluster.advance(500)]);
  await say('before');
  await ben.move('blue');
  await say('after');
  expect(ben.heard).toEqual(['after']);
});

test('another gateway withholds them too, and reports its doubt', async () => {
  const { ben, say } = await start();
  await say('before');
  await ben.move('blue', 0, 2000);
  await ben.move('blue', 1);
  await say('after');
  expect(ben.heard).toEqual(['gap', 'after']);
});

test.each([0, 1])('gateway %i replays what followed the move', async (gateway) => {
  const { cluster, ben, say } = await start();
  await say('before');
  await cluster.advance(6000);
  await ben.move('blue', 0, 2000);
  cluster.partition(ben.tab);
  await say('missed');
  cluster.heal();
  await ben.move('blue', gateway);
  expect(ben.heard).toEqual(['missed']);
});

test('a sender’s words stay in the room that it left', async () => {
  const { ada, ben, say } = await start();
  await say('in blue', '');
  await ada.move('red');
  await ben.move('red');
  await say('in red', '');
  expect(ben.heard).toEqual(['in red']);
});
