import { nameOf, USERS } from '../users.js';

export function Avatar({ user }: { user: string }) {
  return (
    <span className="avatar" aria-hidden style={{ background: `hsl(${250 + 70 * USERS.indexOf(user)} 55% 38%)` }}>
      {nameOf(user).charAt(0)}
    </span>
  );
}
