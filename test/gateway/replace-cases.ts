/** Cases for `message.replace`. The suite `guards` also runs them, each time without one check. */
import { expect } from 'vitest';
import type { GatewayInput, OnPublish } from '../../src/gateway/gateway.js';
import { defineMessage } from '../../src/index.js';
import { startBrowser } from '../client/both-kinds.js';
import { chat, record } from '../client/world.js';
import { code } from '../support/cluster-harness.js';
import type { Kind } from './session-cases.js';

/** Ada publishes, and Ben listens. The schema takes strings, and needs a second for a value that contains `slow`. */
async function start(kind: Kind, onPublish: OnPublish, limits: GatewayInput['limits'] = {}) {
  const validate = (value: unknown) => {
    if (value === 'broken') throw new Error('the database is away');
    const result = typeof value === 'string' ? { value: value.toUpperCase() } : { issues: [{ message: 'private' }] };
    if (!String(value).includes('slow')) return result;
    return new Promise<typeof result>((resolve) => void w.h.clock.schedule(1000, () => resolve(result)));
  };
  const expose: GatewayInput['expose'] = [
    { leaves: 'none' },
    defineMessage('chat', { '~standard': { version: 1, vendor: 'test', validate } }),
  ];
  const authorize = ({ ticket }: { ticket: string }) => ({ user: ticket, limits });
  const { w, client, log, channels } = await startBrowser(kind, 'ada', { expose, authorize, onPublish });
  const heard = record(await w.wait(w.client('ben').subscribe('room')));
  const room = await w.wait(client.subscribe('room'));
  const publish = (text: string) => w.wait(room.publish(chat, text));
  return { w, client, room, log, channels, heard, publish };
}

/** The failure counts if it is thrown, and also if it is caught and followed by valid data. */
async function expectRejection(kind: Kind, value: unknown, wanted: string): Promise<void> {
  const onPublish: OnPublish = ({ data, replace }) => {
    if (data === 'THROWN') replace(value);
    for (const one of data === 'CAUGHT' ? [value, 'valid'] : []) {
      try {
        replace(one);
      } catch {}
    }
  };
  const { publish, heard, log } = await start(kind, onPublish, { payloadBytesMax: 100 });
  for (const text of ['thrown', 'caught']) {
    const error = await publish(text).catch((thrown) => thrown);
    expect(error).toEqual(code(wanted, /could not replace the data; see the log of the gateway$/));
    expect(error.temporary).toBeFalsy();
  }
  await publish('next');
  expect(heard).toEqual(['next']);
  expect(log.fields).toContainEqual(expect.objectContaining({ handler: 'message.replace' }));
}

export const REPLACE_CASES = {
  async 'other subscriptions and replays get the replacement'(kind: Kind) {
    const { w, client, room, heard, publish } = await start(kind, async (message) => {
      const { data, replace } = message;
      expect(Object.keys(structuredClone(message))).toEqual(['id', 'channel', 'type', 'data', 'from']);
      replace('slow');
      await undefined;
      replace(`said ${data}`);
    });
    const atServer: unknown[] = [];
    const { channels } = await w.addServer();
    (await w.wait(channels.subscribe('room'))).on(chat, ({ data, from }) => atServer.push(data, from.user));
    const away = w.client('cyd', 1);
    const replayed = record(await w.wait(away.subscribe('room')));
    const [own, second] = [record(room), record(await w.wait(client.subscribe('room')))];
    away.route.to = undefined;
    away.route.socket.terminate();
    await publish('hi');
    expect(replayed).toEqual([]);
    away.route.to = 1;
    await w.h.until(() => replayed.length > 0, 20_000);
    expect([heard, replayed, second, atServer, own]).toEqual([
      ['said HI'],
      ['said HI'],
      ['said HI'],
      ['said HI', 'ada'],
      [],
    ]);
  },

  async 'a publish by name shows its sender the replacement'(kind: Kind) {
    const { w, client, room } = await start(kind, ({ replace }) => replace('stamped'));
    const own = record(room);
    await w.wait(client.publish('room', chat, 'hi'));
    await w.h.clock.advance(100);
    expect(own).toEqual(['stamped']);
  },

  'an invalid replacement rejects the publish': (kind: Kind) => expectRejection(kind, 5, 'ERR_INVALID_DATA'),
  'an asynchronous schema can reject a replacement': (kind: Kind) =>
    expectRejection(kind, ['slow'], 'ERR_INVALID_DATA'),
  'an unencodable replacement rejects the publish': (kind: Kind) => expectRejection(kind, Symbol(), 'ERR_INVALID_DATA'),
  'an oversized replacement rejects the publish': (kind: Kind) =>
    expectRejection(kind, 'x'.repeat(100), 'ERR_TOO_LARGE'),

  async 'a failed replacement throws before anything is saved'(kind: Kind) {
    const saved: unknown[] = [];
    const { publish } = await start(kind, ({ replace }) => saved.push(replace(5)));
    await expect(publish('hi')).rejects.toEqual(code('ERR_INVALID_DATA'));
    expect(saved).toEqual([]);
  },

  async 'a revocation stops a replacement during its validation'(kind: Kind) {
    const { w, room, channels, heard } = await start(kind, ({ replace }) => replace('slow'));
    room.publish(chat, 'hi').catch(() => {});
    await w.h.clock.advance(200);
    await w.wait(channels.revoke('ada', 'room'));
    await w.h.clock.advance(2000);
    expect(heard).toEqual(['GAP']);
  },

  async "a replacement counts against its sender's deliveries"(kind: Kind) {
    const { w, publish } = await start(kind, ({ replace }) => replace('x'.repeat(200_000)), { deliveriesPerS: 50 });
    await publish('first');
    const startMs = w.h.clock.now();
    await publish('second');
    expect(w.h.clock.now() - startMs).toBeGreaterThan(1000);
  },

  async "a replacement holds its sender's memory until delivery"(kind: Kind) {
    const onPublish: OnPublish = ({ data, replace }) => (data === 'LARGE' ? replace('slow'.repeat(50_000)) : undefined);
    const { w, room, heard } = await start(kind, onPublish, { memoryBytesPerUserMax: 100_000 });
    const otherTab = await w.wait(w.client('ada').subscribe('room'));
    const large = room.publish(chat, 'large');
    await w.h.clock.advance(100);
    await w.wait(Promise.all([large, otherTab.publish(chat, 'small')]));
    await w.h.clock.advance(100);
    expect(heard.indexOf('small')).toBe(1);
  },

  async 'a late replacement warns and changes nothing'(kind: Kind) {
    const { publish, heard, log } = await start(kind, ({ replace }) => queueMicrotask(() => replace('late')));
    await publish('hi');
    expect(heard).toEqual(['hi']);
    expect(log.lines).toContainEqual(expect.stringMatching(/^warn: isogossip: message.replace\(\) was called after/));
  },

  async 'a replacement after onPublish has thrown warns too'(kind: Kind) {
    const { publish, log } = await start(kind, ({ replace }) => {
      queueMicrotask(() => replace('late'));
      throw new Error('it failed');
    });
    await expect(publish('hi')).rejects.toEqual(code('ERR_REFUSED'));
    expect(log.lines).toContainEqual(expect.stringContaining('message.replace() was called after'));
  },

  async 'a schema that throws fails a replacement temporarily'(kind: Kind) {
    const { publish } = await start(kind, ({ replace }) => replace('broken'));
    await expect(publish('hi')).rejects.toMatchObject({ code: 'ERR_INVALID_DATA', temporary: true });
  },

  async 'a second replacement releases the memory of the first'(kind: Kind) {
    const onPublish: OnPublish = ({ replace }) => [replace('x'.repeat(200_000)), replace('small')];
    const { publish, heard } = await start(kind, onPublish, { memoryBytesPerUserMax: 100_000 });
    await publish('first');
    await publish('second');
    expect(heard).toEqual(['small', 'small']);
  },

  async 'false refuses, and other results are ignored'(kind: Kind) {
    const results: Record<string, unknown> = { ROW: { data: 'other' }, ZERO: 0, NOW: false };
    const onPublish: OnPublish = ({ data, replace }) => {
      if (data !== 'LATER') return results[data as string];
      replace('replaced');
      return Promise.resolve(false);
    };
    const { publish, heard } = await start(kind, onPublish);
    await publish('row');
    for (const text of ['now', 'later']) {
      const error = await publish(text).catch((thrown) => thrown);
      expect(error).toEqual(code('ERR_REFUSED', /onPublish refused/));
      expect(error.temporary).toBeFalsy();
    }
    await publish('zero');
    expect(heard).toEqual(['row', 'zero']);
  },
};
