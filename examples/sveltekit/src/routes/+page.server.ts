import { fail, redirect } from '@sveltejs/kit';
import type { Actions, PageServerLoad } from './$types';

export const load: PageServerLoad = async ({ cookies }) => {
  const { findLogin } = await import('../lib/server/board.ts');
  return { user: findLogin(cookies.get('session'))?.name };
};

export const actions: Actions = {
  // This accepts every name. Check a password here before you make the board public.
  async default({ request, cookies, url }) {
    const name = (await request.formData()).get('name');
    if (typeof name !== 'string' || !/^[\p{L}\d]{1,30}$/u.test(name))
      return fail(400, { problem: 'A name has 1 to 30 letters or digits.' });
    const { LOGIN_MS, saveLogin } = await import('../lib/server/board.ts');
    const id = await saveLogin({ name, role: name === 'guest' ? 'reader' : 'editor' });
    cookies.set('session', id, { path: '/', maxAge: LOGIN_MS / 1000, secure: url.protocol === 'https:' });
    redirect(303, '/');
  },
};
