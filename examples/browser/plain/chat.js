import { createCluster, defineMessage, defineRequest, webSocketTransport } from '/isogossip.js';

const element = (id) => document.getElementById(id);
const list = (id, items) =>
  element(id).replaceChildren(
    ...items.map((item) => Object.assign(document.createElement('li'), { textContent: item })),
  );

const name = `page ${Math.floor(Math.random() * 1000)}`;
const cluster = await createCluster({
  transport: webSocketTransport({ gateways: '/gossip' }),
  metadata: { name },
});
const chat = defineMessage('chat');
let lines = [];
const say = (who, text) => {
  lines = [...lines.slice(-49), `${who}: ${text}`];
  list('chat', lines);
};
cluster.on(chat, ({ data, from }) => say(from.metadata.name, data));
cluster.handle(defineRequest('title'), () => document.title);
element('form').addEventListener('submit', (event) => {
  event.preventDefault();
  const { value } = element('text');
  cluster.broadcast(chat, value);
  say(name, value);
  element('text').value = '';
});

const show = () => {
  element('state').textContent = cluster.status === 'connected' ? `I am ${name}` : 'looking for a gateway …';
  list(
    'members',
    cluster.members().map(({ metadata, state }) => `${metadata.name}: ${state}`),
  );
};
cluster.on('change', show);
show();
