/** A static page. Its form loads a new document, so the next user gets a new client. */
import type { ReactElement } from 'react';

export default function LoginPage(): ReactElement {
  return (
    <main className="login">
      <h1>Team room</h1>
      <form method="post" action="/session">
        <label>
          Name{' '}
          <input
            name="name"
            autoComplete="username"
            required
            pattern="[\p{L}\d]{1,20}"
            title="1 to 20 letters or digits"
          />
        </label>
        <label>
          Password <input name="password" type="password" autoComplete="current-password" required />
        </label>
        <button type="submit">Log in</button>
      </form>
      <p id="wrong" role="alert">
        Wrong name or password.
      </p>
    </main>
  );
}
