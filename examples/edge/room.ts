import { defineRoom, type RoomParts } from 'isogossip/cloudflare';
import { jwtVerify } from 'jose';
import { chat, presence, setTopic } from './messages.ts';

export class Room extends defineRoom(({ store, env, ctx }: RoomParts) => ({
  async authorize({ ticket }) {
    const rules = { algorithms: ['HS256'], audience: ctx.id.toString(), requiredClaims: ['exp'] };
    const token = await jwtVerify(ticket, new TextEncoder().encode(env.TICKET_SECRET), rules).catch(() => undefined);
    if (!token?.payload.sub) return 'please log in';
    return { user: token.payload.sub, expiresAt: Number(token.payload.exp) * 1000 };
  },
  authorizeChannel: (_from, name) => name === 'room',
  expose: [chat, setTopic], // everything else is denied
  presence,
  sharedState: () => store.map('state'),
  setup({ cluster }) {
    cluster.handle(setTopic, ({ data }) => store.map('state').set('topic', data)); // resolves once it is saved
  },
})) {}
