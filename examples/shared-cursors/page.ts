// Shows the pointers of all connected tabs. Each tab is a member, with its name and colour as metadata.
import { createCluster, defineMessage, type Member } from 'isogossip';
import { createDataGroup } from 'isogossip/group';
import { webSocketTransport } from 'isogossip/transport/websocket';

/** A position, in percent of the window's width and height. */
interface Place {
  x: number;
  y: number;
}
const moved = defineMessage<Place>('moved');

const animals = ['Badger', 'Fox', 'Hare', 'Lynx', 'Otter', 'Owl', 'Stoat', 'Vole'];
const name = `${animals[Math.floor(Math.random() * animals.length)]} ${Math.floor(Math.random() * 1000)}`;
const cluster = await createCluster({
  transport: webSocketTransport({ gateways: '/gossip' }),
  metadata: { name, colour: `hsl(${Math.floor(Math.random() * 360)} 80% 40%)` },
});

/** One cursor element for each live member that has a colour. */
const cursors = createDataGroup(cluster, {
  where: { colour: '*' },
  create({ metadata }) {
    const cursor = document.createElement('li');
    cursor.style.setProperty('--colour', String(metadata.colour));
    document.querySelector('ul')?.append(cursor);
    return cursor;
  },
  drop: (cursor) => cursor.remove(),
});

function place(member: Member, { x, y }: Place): void {
  const cursor = cursors.get(member);
  if (!cursor) return;
  cursor.style.left = `${x}vw`;
  cursor.style.top = `${y}vh`;
  cursor.textContent = `${member.metadata.name} at ${Math.round(x)}, ${Math.round(y)}`;
}
cluster.on(moved, ({ data, from }) => place(from, data));

/** The position that has not been sent yet. At most one is sent per animation frame. */
let unsent: Place | undefined;
addEventListener('pointermove', ({ clientX, clientY }) => {
  if (!unsent) requestAnimationFrame(send);
  unsent = { x: (clientX / innerWidth) * 100, y: (clientY / innerHeight) * 100 };
});
function send(): void {
  if (!unsent) return;
  void cluster.broadcast(moved, unsent);
  place(cluster.self, unsent);
  unsent = undefined;
}

function count(): void {
  const status = document.querySelector('[role=status]');
  if (status) status.textContent = `I am ${name}, one of ${cursors.size}`;
}
cursors.on('entered', count);
cursors.on('left', count);
count();
