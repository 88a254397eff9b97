/** Messages and requests by name, and errors that a handler passes to its caller. */

import { describe, expect, test } from 'vitest';
import { json } from '../../../src/codec/json.js';
import { defineMessage, defineRequest, RequestError } from '../../../src/index.js';
import { NAMED, readNamed, withName } from '../../../src/messages/message-types.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { gossipV1 } from '../../../src/v1.js';
import { Writer } from '../../../src/wire/native/bytes.js';
import { gatewayWorld } from '../../gateway/world.js';
import { alone, code, failing, pair, recorder } from '../../support/cluster-harness.js';
import { MemoryGoPeer } from '../../support/memory-go-peer.js';
import { idOf } from '../../support/one-core.js';

const order = defineRequest<number, string>('orders.place');

describe('a type by name', () => {
  const names = ['chat', 'Chat', 'chat ', '\ufeffchat', 'message', '__proto__', 'é'.repeat(127)];

  test.each([[{}], [{ codec: json() }]])('reaches only the handlers of that name', async (options) => {
    const [h, a, b] = await pair(options);
    const heard: unknown[] = [];
    for (const name of names) b.on(defineMessage(name), ({ data }) => heard.push([name, data]));
    for (const name of names) await a.broadcast(defineMessage(name), name);
    await h.clock.advance(100);
    for (const name of names) await h.within(a.send(b.id, defineMessage(name), name), 100);
    await h.clock.advance(100);
    expect(heard).toEqual([...names, ...names].map((name) => [name, name]));
  });

  test('is named in the event message', async () => {
    const [h, a, b] = await pair();
    const heard: unknown[] = [];
    b.on('message', ({ type, name, data }) => heard.push({ type, name, data }));
    await a.broadcast(defineMessage('message'), 1);
    await h.clock.advance(100);
    expect(heard).toEqual([{ type: 120, name: 'message', data: 1 }]);
  });

  test('selects the handler of a request', async () => {
    const [h, a, b] = await pair();
    b.handle(order, ({ data }) => `placed ${data}`);
    b.handle(defineRequest('orders.cancel'), () => 'cancelled');
    expect(await h.within(a.request(b.id, order, 7), 100)).toBe('placed 7');
    const unknown = a.request(b.id, defineRequest('orders'), 7);
    await expect(h.within(unknown, 100)).rejects.toEqual(code('ERR_NO_HANDLER'));
    expect(() => b.handle(defineRequest('orders.place'), () => '')).toThrow('orders.place already has a handler');
  });

  test('never goes to a Go peer', async () => {
    const [h, member] = await alone({ v1: gossipV1() });
    const go = await MemoryGoPeer.start(h, idOf(99));
    await h.within(member.join('go'), 5000);
    const error = code('ERR_NO_HANDLER', /is a Go peer.*by a number/);
    await expect(member.send(go.id, defineMessage('chat'), 1)).rejects.toEqual(error);
    await expect(member.request(go.id, order, 1)).rejects.toEqual(error);
    const leaf = await h.leafAt(member);
    await expect(leaf.send(go.id, defineMessage('chat'), 1)).rejects.toEqual(error);
    for (const type of ['chat', 129]) await member.broadcast(defineMessage(type), 1);
    await h.clock.advance(500);
    expect(member.stats().v1BroadcastsSent).toBe(1);
  });

  test.each(['', 'x'.repeat(256), 'é'.repeat(128), 'a\ud800', 'a\ufffd'])('rejects the name %j', (name) => {
    expect(() => defineMessage(name)).toThrow(code('ERR_OPTION', /1 to 255 bytes of valid Unicode/));
  });

  test.each([[[]], [[0xc1]], [[0xc1, 0, 1]], [[0xc1, 2, 97]], [[0, 1, 97, 1]], [[0xc1, 1, 0xff, 1]]])(
    'is not read from the malformed payload %j',
    (bytes) => {
      expect(readNamed(NAMED, Uint8Array.from(bytes))).toBeUndefined();
      expect(readNamed(NAMED, withName('a', Uint8Array.from(bytes), new Writer()))?.key).toBe('a');
    },
  );
});

describe('RequestError', () => {
  const notFound = () => {
    throw new RequestError('NOT_FOUND', 'no such order', { cause: 'secret' });
  };

  test('reaches members and leaves, and is not logged', async () => {
    const logger = recorder();
    const { h, a, b, leaf: start } = await gatewayWorld({}, { logger });
    const { leaf, join } = await start();
    await join();
    b.handle(order, notFound);
    for (const caller of [a, leaf]) {
      const error = await h.within(caller.request(b.id, order, 1), 1000).catch((thrown) => thrown);
      expect(error).toBeInstanceOf(RequestError);
      expect([error.code, error.message, error.cause]).toEqual(['NOT_FOUND', 'no such order', undefined]);
    }
    expect(logger.lines.filter((line) => line.startsWith('error'))).toEqual([]);
  });

  test('is the only exception that the caller sees', async () => {
    const [h, a, b] = await pair({ logger: recorder() });
    b.handle(order, failing('secret'));
    await expect(h.within(a.request(b.id, order, 1), 100)).rejects.toEqual(code('ERR_HANDLER', /see its log$/));
  });

  test('keeps its code when the message is huge', async () => {
    const [h, a, b] = await pair({ codec: json() });
    b.handle(order, () => Promise.reject(new RequestError('BAD', '\0'.repeat(100_000))));
    await expect(h.within(a.request(b.id, order, 1), 100)).rejects.toEqual(code('BAD'));
  });

  test('is one result among those of a group', async () => {
    const [h, a, b] = await pair({}, { tags: ['worker'] });
    b.handle(order, notFound);
    const results = await h.within(createGroup(a, { tag: 'worker' }).request(order, 1), 100);
    expect(results.map(({ error }) => error?.code)).toEqual(['NOT_FOUND']);
  });
});
