import { usePresence } from 'isogossip/react';
import { ban, invite, type Person, type Room, tenantOf } from '../messages.js';
import { nameOf } from '../users.js';
import { client, me } from './session.js';

interface Props {
  room: Room;
  people: Person[];
  report(request: Promise<unknown>): void;
}

/** Everyone in the tenant. The buttons are a convenience: the server checks who may use them. */
export function People({ room, people, report }: Props) {
  const online = usePresence(tenantOf(me), true);
  const amAdmin = people.some(({ user, isAdmin }) => user === me && isAdmin);
  return (
    <aside aria-label="People">
      <h2>People</h2>
      <ul>
        {people.map(({ user, isBanned }) => {
          const isMember = room.members.includes(user);
          const action = (label: string, request: () => Promise<unknown>) => (
            <button type="button" aria-label={`${label} ${nameOf(user)}`} onClick={() => report(request())}>
              {label}
            </button>
          );
          return (
            <li key={user}>
              <div>
                {nameOf(user)}
                <p>{isBanned ? 'banned' : online.has(user) ? 'online' : 'offline'}</p>
              </div>
              {user !== me &&
                room.owner === me &&
                action(isMember ? 'Remove' : 'Invite', () =>
                  client.request(invite, { room: room.id, guest: user, isInvited: !isMember }),
                )}
              {user !== me &&
                amAdmin &&
                action(isBanned ? 'Unban' : 'Ban', () => client.request(ban, { target: user, isBanned: !isBanned }))}
            </li>
          );
        })}
      </ul>
    </aside>
  );
}
