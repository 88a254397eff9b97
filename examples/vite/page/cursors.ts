import { createDataGroup } from 'isogossip/group';
import { moved } from '../messages.ts';
import { find, item } from './dom.ts';
import { leaf } from './leaf.ts';

/** Shows the other tabs' pointers. The group keeps one element for each member, and drops it when the member goes. */
export function showCursors(): () => void {
  const cursors = createDataGroup(leaf, { create: ({ user }) => item(user ?? ''), drop: (cursor) => cursor.remove() });
  const stop = leaf.on(moved, ({ data, from }) => {
    const cursor = cursors.get(from);
    if (!cursor) return;
    cursor.style.translate = `${data.x}vw ${data.y}vh`;
    if (!cursor.isConnected) find('ul', 'cursors').append(cursor);
  });

  let unsent: { x: number; y: number } | undefined;
  window.onpointermove = ({ clientX, clientY }) => {
    unsent = { x: (clientX / innerWidth) * 100, y: (clientY / innerHeight) * 100 };
  };
  const timer = setInterval(() => {
    if (unsent && leaf.status === 'connected') leaf.broadcast(moved, unsent).catch(console.warn);
    unsent = undefined;
  }, 50);

  return () => {
    clearInterval(timer);
    stop();
    cursors.close();
  };
}
