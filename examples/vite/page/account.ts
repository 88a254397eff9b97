import { GossipError } from 'isogossip';
import { find, handler } from './dom.ts';
import { leaf } from './leaf.ts';

/** The gateway gets cookies only when a tab connects. A logout reloads the page, so the next user inherits nothing. */
export function showAccount(): () => void {
  const form = find('form', 'login');
  const tabs = new BroadcastChannel('login'); // the other tabs share the cookie
  tabs.onmessage = () => location.reload();

  form.onsubmit = handler(async () => {
    const body = JSON.stringify(Object.fromEntries(new FormData(form)));
    const response = await fetch('/session', { method: 'POST', headers: { 'content-type': 'application/json' }, body });
    if (!response.ok) throw new Error(response.status === 401 ? 'Wrong name or password.' : 'The login failed.');
    tabs.postMessage('login');
    await leaf.reconnect();
  });
  find('button', 'logout').onclick = handler(async () => {
    if (!(await fetch('/session', { method: 'DELETE' })).ok) throw new Error('The logout failed.');
    tabs.postMessage('logout');
    location.reload();
  });

  // If the gateway refuses a tab that it had admitted, the token has expired.
  const stop = leaf.on('status', async ({ status }) => {
    if (status !== 'isolated' || !leaf.self.user) return;
    await leaf.join().catch((error: unknown) => {
      if (error instanceof GossipError && error.code === 'ERR_JOIN_REJECTED' && !error.temporary) location.reload();
    });
  });
  return () => {
    stop();
    tabs.close();
  };
}
