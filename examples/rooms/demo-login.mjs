// NOT A LOGIN: every visitor can pose as any user, and enter any room. Replace this file.
if (process.env.DEMO_LOGIN !== 'unsafe' || process.env.NODE_ENV === 'production')
  throw new Error('Replace demo-login.mjs with your own login. To try it outside production, set DEMO_LOGIN=unsafe.');
console.warn('The demo login is on: every visitor can pose as any user.');

export const checkLogin = ({ cookie }, _room) => ({ user: cookie('demo-user')?.match(/^\P{Cc}{1,30}$/u)?.[0] });

// The other tabs of this browser share the cookie, so they reload.
const head = `<!doctype html><html lang="en"><meta name="viewport" content="width=device-width"><title>Demo login</title>
<style>html { color-scheme: light dark; font: 1rem/2 system-ui } input, button { min-height: 2.75rem; font: inherit }</style>
<script>function setUser(value) {
  document.cookie = 'demo-user=' + encodeURIComponent(value);
  new BroadcastChannel('login').postMessage(null);
  location.replace('/' + location.search);
}</script>`;
export const loginPage = `${head}<form onsubmit="setUser(user.value.trim()); return false">
<label>Demo login, without a password. Your name <input name="user" maxlength="30" pattern=".*\\S.*" dir="auto" required autofocus></label>
<button>Log in</button></form>`;
export const logoutPage = `${head}<script>setUser('')</script>`;
