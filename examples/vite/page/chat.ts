import { chat } from '../messages.ts';
import { find, handler, item } from './dom.ts';
import { leaf } from './leaf.ts';

const LINES_MAX = 200;

/** Tabs broadcast to each other. The server only relays, and vouches for `from.user`. */
export function showChat(): () => void {
  const lines = find('ul', 'lines');
  const input = find('input', 'text');
  const add = (user: string | undefined, text: string) => {
    lines.append(item(user ?? 'server', text));
    if (lines.children.length > LINES_MAX) lines.firstChild?.remove();
    lines.scrollTop = lines.scrollHeight;
  };
  find('form', 'say').onsubmit = handler(async () => {
    const text = input.value;
    input.value = '';
    await leaf.broadcast(chat, { text });
    add(leaf.self.user, text); // a broadcast skips its sender
  });
  return leaf.on(chat, ({ data, from }) => add(from.user, data.text));
}
