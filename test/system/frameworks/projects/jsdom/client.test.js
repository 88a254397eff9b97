const { createChannels } = require('isogossip/channels');
const { defineMessage, defineRequest } = require('isogossip/client');
const { createGateway } = require('isogossip/gateway');
const { createTestCluster } = require('isogossip/testing');

test('a page receives messages and responses', async () => {
  const [chat, echo] = [defineMessage('chat'), defineRequest('echo')];
  const { members, connect, advance, close } = await createTestCluster(2);
  const [near, far] = members.map((member) => createChannels(member));
  members[0].handle(echo, ({ data }) => data);
  const gateway = await createGateway(members[0], {
    url: 'ws://localhost/',
    channels: near,
    expose: [chat, echo],
    authorize: ({ cookies }) => ({ user: cookies.session }),
    authorizeChannel: () => true,
  });
  const client = connect(gateway, { headers: { cookie: 'session=ada' } });
  const room = await client.subscribe('room', { presence: { x: 1 } });
  const received = new Promise((resolve) => room.on(chat, ({ data }) => resolve(data)));
  await far.publish('room', chat, 'grüße');
  document.body.textContent = await received;
  expect(document.body.textContent).toBe('grüße');
  expect(client.user).toBe('ada');
  const data = { bytes: new Uint8Array([1, 2]), at: new Date(5), list: [{ text: 'é'.repeat(200) }] };
  expect(await client.request(echo, data)).toEqual(data);
  await advance(60_000);
  expect(client.status).toBe('connected');
  await close();
}, 60_000);
