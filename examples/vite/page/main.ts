import { showAccount } from './account.ts';
import { showChat } from './chat.ts';
import { showCursors } from './cursors.ts';
import { find, item } from './dom.ts';
import { leaf } from './leaf.ts';
import { showServices } from './services.ts';

function render(): void {
  const { user } = leaf.self;
  find('form', 'login').hidden = Boolean(user);
  for (const element of [find('div', 'room'), find('button', 'logout')]) element.hidden = !user;
  find('p', 'status').textContent = user ? `${user}, ${leaf.status}` : '';

  const members = leaf.members({ state: 'alive' }).map(({ user, tags }) => {
    const service = tags.find((tag) => tag === 'greeter' || tag === 'dice');
    if (user) return item(user, 'tab');
    return service ? item(service, 'service') : item('gateway', 'server');
  });
  find('ul', 'members').replaceChildren(...members);
}
render();

const parts = [showAccount(), showChat(), showCursors(), showServices()];
const stops = [leaf.on('change', render), leaf.on('status', render), ...parts];

import.meta.hot?.accept();
import.meta.hot?.dispose(() => {
  for (const stop of stops) stop();
});
