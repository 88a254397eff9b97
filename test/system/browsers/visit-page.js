/** A page with a leaf and a client. Requests drive it, because Playwright does not support the back-forward cache. */
import { createCluster, defineMessage, defineRequest } from 'isogossip';
import { createChannels } from 'isogossip/channels';
import { connect } from 'isogossip/client';
import { createGroup } from 'isogossip/group';
import { createRing } from 'isogossip/ring';
import { sharedTabs } from 'isogossip/transport/shared-tabs';
import { webSocketTransport } from 'isogossip/transport/websocket';

const [note, hello] = [defineMessage('note'), defineRequest('hello')];

/** @param {string} user */
async function visit(user) {
  const options = { gateways: '/gossip', ticket: () => user, ...(location.search && { WebSocket: sharedTabs() }) };
  const leaf = await createCluster({ transport: webSocketTransport(options) });
  const calls = [
    createGroup(leaf, { tag: 'api' }).requestAny(hello, null, { timeoutMs: 20_000 }),
    createRing(leaf, { tag: 'api' }).request('key', hello, null, { timeoutMs: 20_000 }),
  ].map((call) => call.catch((error) => error.code));
  const [notes, members] = [[], new Set()];
  leaf.on(note, ({ data }) => notes.push(data));
  leaf.on('joined', ({ member }) => members.add(member.id));
  leaf.on('left', ({ member }) => members.delete(member.id));
  leaf.on('state', ({ member }) => member.state === 'dead' && members.delete(member.id));
  await createChannels(leaf).subscribe('leaves', { presence: user });
  const room = await connect(options).subscribe('clients', { presence: user });
  room.on(note, ({ data }) => notes.push(data));
  const actions = {
    follow: () => location.assign(`/next${location.search}`),
    back: () => history.back(),
    async logIn() {
      for (user of ['', 'ben']) await leaf.reconnect().catch(({ code }) => notes.push(code));
      user = 'ada';
      await leaf.reconnect();
      notes.push('back');
    },
  };
  leaf.handle(defineRequest('act'), ({ data }) => void setTimeout(actions[data], 100));
  leaf.handle(defineRequest('report'), async () => ({
    calls: await Promise.all(calls),
    notes: notes.sort(),
    members: [...members],
    health: leaf.health().reasons.join(),
  }));
  leaf.setMetadata({ ready: true });
}

const page = location.pathname.slice(1);
if (page === 'ada' || page === 'next') void visit(page);
else {
  // The start page goes on to Ada's only after it has returned from the cache, which proves that the cache is on.
  addEventListener('pageshow', ({ persisted }) => {
    const next = () => location.assign(persisted ? `/ada${location.search}` : '/bounce');
    setTimeout(page === 'bounce' ? () => history.back() : next, 200);
  });
}
