// NOT A LOGIN: every visitor can pose as any user, and enter any room. Replace this file.
if (process.env.DEMO_LOGIN !== 'unsafe' || process.env.NODE_ENV === 'production')
  throw new Error('Replace demo-login.mjs with your own login. To try it outside production, set DEMO_LOGIN=unsafe.');
console.warn('The demo login is on: every visitor can pose as any user.');

export const checkLogin = ({ cookie }, _room) => ({ user: cookie('demo-user')?.match(/^\P{Cc}{1,30}$/u)?.[0] });
export const loginPage = `<!doctype html><meta name="viewport" content="width=device-width"><title>Demo login</title>
<form onsubmit="document.cookie = 'demo-user=' + encodeURIComponent(user.value.trim()); location = '/' + location.search; return false">
<label>Demo login, without a password. Your name <input name="user" maxlength="30" required autofocus></label> <button>Log in</button></form>`;
