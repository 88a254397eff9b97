import { createChannels, createCluster, defineMessage, defineRequest, webSocketTransport } from '/isogossip.js';

const $ = (id) => document.getElementById(id);
const element = (tag, textContent) => Object.assign(document.createElement(tag), { textContent }); // never HTML
const showError = (error) => $('problem').replaceChildren(error?.message ?? '');
const [chat, nudge] = [defineMessage('chat'), defineRequest('nudge')];
function log(text) {
  if ($('log').children.length >= 500) $('log').firstChild.remove();
  return $('log').appendChild(element('p', text));
}

const typed = new URLSearchParams(location.search).get('room') || 'lobby';
const visible = typed.replace(/\p{DI}/gu, '').normalize('NFKC'); // pasted names may hide characters
const name = visible.replaceAll('İ', 'i').trim().toLowerCase().normalize().replace(/\s+/g, '-');
const room = `room:${name}`;
$('room').value = name;
$('login').search = location.search;
const ticket = () => name.slice(0, 200); // a huge ticket would not reach the server, which explains its rule
const leaf = await createCluster({ transport: webSocketTransport({ gateways: '/gossip', ticket }) });
const tabs = () => leaf.members().filter(({ via, state }) => via && ['alive', 'suspect'].includes(state));
let table;

async function ask(request, data = null) {
  if (leaf.status !== 'connected') return showError(new Error('That was not sent, because you were offline.'));
  await leaf.request(leaf.self.via, defineRequest(request), data).then(() => showError(), showError);
}
for (const id of ['claim', 'reveal', 'next']) $(id).onclick = () => ask(id);
const cards = [1, 2, 3, 5, 8, 13].map((card) => $('cards').appendChild(element('button', card)));
for (const card of cards) card.onclick = () => ask('vote', { round: table.round, card: Number(card.textContent) });

function render() {
  const { user: me } = leaf.self;
  const isConnected = leaf.status === 'connected';
  $('connection').textContent = isConnected ? `Connected as ${me}.` : `Not connected: ${leaf.health().reasons[0]}.`;
  $('login').hidden = isConnected;
  $('game').hidden = !table;
  if (!table) return;
  const votes = new Map(table.votes);
  const here = new Set(tabs().map(({ user }) => user));
  const label = (user) => `${user}${user === table.host ? ' (host)' : ''}${here.has(user) ? '' : ' (away)'}`;
  const users = [...new Set([...here, ...votes.keys()])].sort();
  $('people').replaceChildren(...users.map((user) => element('li', `${label(user)}: ${votes.get(user) ?? 'no vote'}`)));
  for (const card of cards) card.setAttribute('aria-pressed', Number(card.textContent) === votes.get(me));
  $('claim').hidden = here.has(table.host);
  $('reveal').hidden = $('next').hidden = me !== table.host;
}
leaf.on('change', render);
render();

leaf.on(chat, ({ data, from }) => typeof data === 'string' && log(`${from.user}: ${data}`));
const MISSING = '(Messages may be missing.)';
const warn = () => $('log').lastChild.textContent === MISSING || log(MISSING); // one loss can cause several events
leaf.on('gap', warn);
leaf.on('resumed', ({ missedMs }) => missedMs > 0 && warn());
$('chat').onsubmit = async (event) => {
  event.preventDefault();
  const text = $('text').value;
  $('chat').reset();
  const note = log(`${leaf.self.user}: ${text}`).appendChild(element('i', ' (sending)'));
  const failed = ({ message }) => note.replaceChildren(` (may not have arrived: ${message})`);
  await leaf.broadcast(chat, text, { tag: room }).then(() => note.remove(), failed);
};

leaf.handle(nudge, ({ from }) => void log(`(${from.user} is waiting for your vote.)`));
$('nudge').onclick = () => {
  const late = tabs().filter(({ user }) => user !== leaf.self.user && !new Map(table.votes).has(user));
  for (const { id, user } of late) leaf.request(id, nudge, null).then(() => log(`(${user} was nudged.)`), showError);
  if (late.length === 0) log('(Nobody else has to vote.)');
};

await leaf.waitFor({ members: 1, tag: room, timeoutMs: Infinity }); // until this tab is admitted
const channel = await createChannels(leaf).subscribe(room, { timeoutMs: Infinity }).catch(showError);
channel?.on('closed', showError);
channel?.on('state', (entries) => {
  table = entries.get('table');
  render();
});
