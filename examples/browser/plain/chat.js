import { createCluster, defineMessage, defineRequest, deflate, webSocketTransport } from '/isogossip.complete.js';

const element = (id) => document.getElementById(id);
const item = (text) => Object.assign(document.createElement('li'), { textContent: text });

element('ticket').value = sessionStorage.getItem('ticket') ?? '';
const name = `page ${Math.floor(Math.random() * 1000)}`;
const cluster = await createCluster({
  transport: webSocketTransport({ gateways: '/gossip', ticket: () => element('ticket').value }),
  compressor: deflate(),
  metadata: { name },
});
// Only `user` comes from the server. A tab can put any name in its metadata.
function nameOf({ id, via, user, metadata }) {
  const isTab = via || id === cluster.id;
  return user ?? (isTab ? `guest ${metadata.name}` : metadata.name);
}

const chat = defineMessage('chat');
function say(who, text) {
  const line = item(`${who}: ${text}`);
  element('chat').append(line);
  if (element('chat').children.length > 50) element('chat').firstChild.remove();
  return line;
}
cluster.on(chat, ({ data, from }) => say(nameOf(from), data));
cluster.on('gap', () => say('warning', 'messages may be missing'));
cluster.handle(defineRequest('title'), () => document.title);
element('form').addEventListener('submit', (event) => {
  event.preventDefault();
  const { value } = element('text');
  const mark = document.createTextNode(' (waiting)');
  say(nameOf(cluster.self), value).append(mark);
  cluster.broadcast(chat, value).then(
    () => mark.remove(),
    (error) => mark.replaceWith(` (failed: ${error.message})`),
  );
  element('text').value = '';
});

// The gateway gets the ticket only when a tab connects. A leaf keeps its first user, so another one needs a new page.
element('ticket').addEventListener('change', () => {
  sessionStorage.setItem('ticket', element('ticket').value);
  if (cluster.self.user) location.reload();
  else cluster.reconnect().catch((error) => say('not logged in', error.message));
});

const show = () => {
  const { status, reasons } = cluster.health();
  const state = status === 'connected' ? `I am ${nameOf(cluster.self)}` : `not connected: ${reasons[0]}`;
  element('state').textContent = state;
  element('members').replaceChildren(...cluster.members().map((member) => item(`${nameOf(member)}: ${member.state}`)));
};
cluster.on('change', show);
show();
