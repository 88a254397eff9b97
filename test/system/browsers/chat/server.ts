/** The chat server. Any number of them can run behind one load balancer. */
import { RequestError } from 'isogossip';
import { type Server, startServer } from 'isogossip/server';
import * as db from './database.js';
import { logIn } from './login.js';
import { ban, changed, chat, createRoom, invite, tenantOf } from './messages.js';
import { nameOf } from './users.js';

function allow(isAllowed: boolean): void {
  if (!isAllowed) throw new RequestError('FORBIDDEN', 'You are not allowed to do that.');
}

export async function startChat(): Promise<Server> {
  const server = await startServer({
    expose: [chat, { message: changed, receiveOnly: true }, createRoom, invite, ban],
    async authorize(request) {
      const user = logIn(request);
      if (!user) return 'Please log in.';
      return (await db.isBanned(user)) ? 'You have been banned.' : { user, session: { name: nameOf(user) } };
    },
    authorizeChannel: ({ user = '' }, name) =>
      name === tenantOf(user) ? { read: true, presence: true } : db.isMember(user, name),
    snapshot: ({ user = '' }, name) => (name === tenantOf(user) ? db.overview(user) : db.history(name)),
    // After a failover, this may run again with the same id.
    async onPublish({ id, channel, data, from: { user = '', session }, replace }) {
      const stamped = { ...data, name: session.name, at: Date.now() };
      replace(stamped);
      await db.saveOnce(id, channel, { ...stamped, user });
    },
  });
  const { cluster, channels } = server;
  const refresh = (user: string) => channels.publish(tenantOf(user), changed, null);

  cluster.handle(createRoom, async ({ data: { name }, from: { user = '' } }) => {
    const room = await db.createRoom(user, name);
    await refresh(user);
    return room;
  });
  cluster.handle(invite, async ({ data: { room, guest, isInvited }, from: { user = '' } }) => {
    allow((await db.isOwner(user, room)) && db.isColleague(user, guest));
    await db.setInvited(guest, room, isInvited);
    await refresh(user);
    if (!isInvited) await channels.revoke(guest, room);
  });
  cluster.handle(ban, async ({ data: { target, isBanned }, from: { user = '' } }) => {
    allow(db.isAdmin(user) && db.isColleague(user, target));
    await db.setBanned(target, isBanned); // first, so that `authorize` refuses the reconnect
    await refresh(user);
    if (isBanned) await server.gateway.disconnect({ user: target });
  });
  return server;
}
