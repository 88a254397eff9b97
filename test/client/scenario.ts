/** One use of each feature of a client, for runs in other runtimes. It needs no test runner. */
import { connect, defineMessage, defineRequest } from '../../src/client/index.js';

export const chat = defineMessage<string>('chat');
export const whoami = defineRequest<null, string | undefined>('whoami');

/** Large enough to be split into pieces. */
const LARGE = 'x'.repeat(300_000);

/** What {@link runScenario} returns. */
export const EXPECTED = {
  received: ['ada: 5', `ada: ${LARGE.length}`],
  users: [['ada', ['typing']]],
  user: 'ben',
  refusal: 'ERR_REFUSED',
  usersAfterClose: 0,
};

/** @param url - a gateway with the options of `scenario-gateway.ts`. */
export async function runScenario(url: string): Promise<unknown> {
  const [ada, ben] = [connect({ gateways: url, ticket: 'ada' }), connect({ gateways: url, ticket: async () => 'ben' })];
  const [own, room] = await Promise.all([ada.subscribe('room', { presence: 'idle' }), ben.subscribe('room')]);
  const presence = (holds: () => boolean) =>
    new Promise<void>((resolve) => (holds() ? resolve() : room.on('presence', () => holds() && resolve())));
  const received: string[] = [];
  const hasAll = new Promise<void>((resolve) => {
    room.on(chat, ({ data, from }) => received.push(`${from.user}: ${data.length}`) === 2 && resolve());
  });
  await Promise.all([own.publish(chat, 'hello'), own.publish(chat, LARGE), hasAll]);
  own.setPresence('typing');
  await presence(() => room.users().get('ada')?.[0] === 'typing');
  const users = [...room.users()];
  const user = await ben.request(whoami, null);
  const refusal = await ben.subscribe('private').catch(({ code }) => code);
  await ada.close();
  await presence(() => room.users().size === 0);
  await ben.close();
  return { received, users, user, refusal, usersAfterClose: room.users().size };
}
