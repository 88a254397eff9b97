import { createCluster, defineRequest, type Member } from 'isogossip';
import { deflate } from 'isogossip/compressor/deflate';
import { webSocketTransport } from 'isogossip/transport/websocket';

const title = defineRequest<null, string>('title');
const cluster = await createCluster({
  transport: webSocketTransport({ gateways: '/gossip' }),
  compressor: deflate(),
  metadata: { name: `bundled ${Math.floor(Math.random() * 1000)}` },
});
cluster.handle(title, () => document.title);

const answers = new Map<string, string>();
async function ask(member: Member) {
  if (member.id === cluster.id || answers.has(member.id)) return;
  answers.set(member.id, '…');
  answers.set(member.id, await cluster.request(member, title, null).catch((error) => error.code));
  show();
}

function show() {
  document.querySelector('#state')?.replaceChildren(cluster.status === 'connected' ? 'connected' : 'not connected');
  const rows = cluster.members().map((member) => {
    const row = document.createElement('tr');
    for (const text of [member.user ?? member.metadata.name, member.state, answers.get(member.id) ?? document.title]) {
      row.insertCell().textContent = String(text);
    }
    return row;
  });
  document.querySelector('#members')?.replaceChildren(...rows);
}

const name = document.querySelector<HTMLInputElement>('#name');
if (name) {
  name.value = String(cluster.self.metadata.name);
  name.addEventListener('change', () => cluster.setMetadata({ name: name.value }));
}
cluster.on('joined', ({ member }) => ask(member));
cluster.on('change', show);
show();
