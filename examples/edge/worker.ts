import { SignJWT } from 'jose';
import { findUser } from './login.ts';

export { Room } from './room.ts';

export default {
  async fetch(request, env) {
    const [, room, ticket] = /^\/rooms\/([\w-]{1,40})(\/ticket)?$/.exec(new URL(request.url).pathname) ?? [];
    if (!room) return new Response('not found', { status: 404 });
    if (!ticket) return env.ROOM.getByName(room).fetch(request);

    const key = new TextEncoder().encode(env.TICKET_SECRET);
    if (key.length < 32) throw new Error('TICKET_SECRET needs 32 characters or more');
    const user = await findUser(request, env); // check here that the user may enter this room
    if (!user) return new Response('please log in', { status: 401 });
    const aud = env.ROOM.idFromName(room).toString();
    const jwt = new SignJWT({ sub: user, aud }).setProtectedHeader({ alg: 'HS256' });
    return new Response(await jwt.setExpirationTime('1h').sign(key), { headers: { 'cache-control': 'no-store' } });
  },
} satisfies ExportedHandler<Env>;
