/** A server gets a ban late, when the user may have been allowed again. */
import { expect, test, vi } from 'vitest';
import { TYPES } from '../../src/messages/message-types.js';
import { chat, clientWorld, record } from '../client/world.js';

test.each([
  ['revoke', true],
  ['revoke', false],
  ['disconnect', true],
  ['disconnect', false],
])('a late %s checks the access again (allowed: %s)', async (kind, isAllowedAgain) => {
  let isAllowed = true;
  let checks = 0;
  const check = (callback: string) => callback !== kind || (++checks > 0 && isAllowed);
  const w = await clientWorld(2, {
    authorize: ({ ticket }) => check('disconnect') && { user: ticket },
    authorizeChannel: () => check('revoke'),
  });
  const [{ cluster, channels, gateway }] = w.servers;
  const seen = record(await w.wait(w.client('ada', 1).subscribe('room')));
  const request = vi.spyOn(cluster, 'request').mockRejectedValue(new Error('lost'));
  const ban = kind === 'revoke' ? channels.revoke('ada', 'room') : gateway.disconnect({ user: 'ada' });
  await expect(w.wait(ban)).rejects.toThrow(/did not confirm/);
  request.mockRestore();
  isAllowed = isAllowedAgain;
  await w.h.clock.advance(4000);
  await w.wait(channels.publish('room', chat, 1));
  await w.h.clock.advance(100);
  expect([checks, seen.includes(1)]).toEqual([2, isAllowedAgain]);
});

test('a malformed disconnect is refused without a handler failure', async () => {
  const w = await clientWorld(2);
  const [{ cluster }, { cluster: other }] = w.servers;
  const request = { type: TYPES.gateway.type, schema: undefined, answerSchema: undefined };
  for (const data of [{ user: 7 }, 7, null, 'ada']) {
    await expect(w.wait(cluster.request(other.id, request, data))).rejects.toMatchObject({ code: 'NO_TARGET' });
  }
  expect(other.stats().handlersFailed).toBe(0);
});

test('a late revoke fails a message in onPublish temporarily', async () => {
  let save = () => {};
  const onPublish = () =>
    new Promise<void>((resolve) => {
      save = resolve;
    });
  const w = await clientWorld(2, { onPublish });
  const [{ cluster, channels }] = w.servers;
  const room = await w.wait(w.client('ada', 1).subscribe('room'));
  const request = vi.spyOn(cluster, 'request').mockRejectedValue(new Error('lost'));
  await expect(w.wait(channels.revoke('ada', 'room'))).rejects.toThrow(/did not confirm/);
  const published = room.publish(chat, 1).catch((error) => error);
  await w.h.clock.advance(50);
  request.mockRestore();
  await w.h.clock.advance(4000);
  save();
  expect(await w.wait(published)).toMatchObject({ code: 'ERR_REFUSED', temporary: true });
});
