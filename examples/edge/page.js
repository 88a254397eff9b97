// The page. Wrangler bundles it into public/bundle.js.
import { connect } from 'isogossip/client';
import { chat, setTopic } from './messages.ts';

const element = (id) => document.getElementById(id);
const roomName = new URLSearchParams(location.search).get('room') ?? 'lobby';
const path = `/rooms/${encodeURIComponent(roomName)}`;
element('title').textContent = roomName;

function addLine(text) {
  const lines = element('lines');
  lines.append(Object.assign(document.createElement('li'), { textContent: text }));
  if (lines.children.length > 200) lines.firstChild.remove();
  lines.scrollTop = lines.scrollHeight;
}

/** Runs `action` with the form's fields, and shows its error. */
function onSubmit(form, action) {
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    element('error').textContent = '';
    action(Object.fromEntries(new FormData(form))).catch((error) => {
      element('error').textContent = error.message;
    });
  });
}

async function fetchTicket(login) {
  const response = await fetch(`${path}/ticket`, { method: 'POST', body: JSON.stringify(login) });
  if (response.status === 401) throw new Error('The name or the password is wrong.');
  if (!response.ok) throw new Error(`The login failed with status ${response.status}.`);
  return response.text();
}

async function enter(client) {
  client.on('status', ({ status }) => {
    element('status').textContent = status;
  });
  const room = await client.subscribe('room', { presence: { typing: false } });
  room.on(chat, ({ data, from }) => addLine(`${from.user}: ${data}`));
  room.on('gap', () => addLine('(messages may be missing)'));
  room.on('state', (state) => {
    element('topic').textContent = state.get('topic') ?? 'No topic yet';
  });
  room.on('presence', () => {
    const names = [...room.users()].map(([user, tabs]) => (tabs.some((tab) => tab.typing) ? `${user} (typing)` : user));
    element('users').textContent = names.sort().join(', ');
  });

  const say = element('say');
  say.addEventListener('input', ({ target }) => room.setPresence({ typing: target.value !== '' }));
  onSubmit(say, async ({ text }) => {
    say.reset();
    room.setPresence({ typing: false });
    await client.publish('room', chat, text); // this tab gets it too
  });
  onSubmit(element('rename'), async ({ topic }) => {
    await client.request(setTopic, topic);
    element('rename').reset();
  });
  element('room').hidden = false;
}

onSubmit(element('login'), async (login) => {
  element('login').hidden = true;
  // The function runs at each connection, and so at each wake of the room.
  const client = connect({ gateways: path, ticket: () => fetchTicket(login) });
  try {
    await fetchTicket(login); // reports a wrong password at once
    await enter(client);
  } catch (error) {
    await client.close();
    element('login').hidden = false;
    throw error;
  }
});
