import { USERS } from '../users.js';

export const nameOf = (user: string): string => user.charAt(0).toUpperCase() + user.slice(1).split('@')[0];

export function Avatar({ user }: { user: string }) {
  return (
    <span className="avatar" aria-hidden style={{ background: `hsl(${250 + 70 * USERS.indexOf(user)} 55% 38%)` }}>
      {nameOf(user).charAt(0)}
    </span>
  );
}
