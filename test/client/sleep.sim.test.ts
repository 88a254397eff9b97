/** A channel message of a client or leaf whose device sleeps arrives at most once. */
import { describe, expect, test } from 'vitest';
import { createChannels } from '../../src/modules/channel/index.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { code } from '../support/cluster-harness.js';
import { Device } from '../support/device.js';
import { outcomeOf } from '../support/tab-world.js';
import { KINDS } from './both-kinds.js';
import { chat, clientWorld, range, record } from './world.js';

describe.each(KINDS)('a %s', (kind) => {
  async function start() {
    const w = await clientWorld(1);
    const [{ gateway, channels }] = w.servers;
    const device = new Device(w.h.clock);
    const { clock } = device;
    const WebSocket = device.webSocket((socket) => gateway.accept(socket));
    const transport = webSocketTransport({ gateways: ['wss://balancer/'], WebSocket, ticket: 'ada' });
    const browser =
      kind === 'client'
        ? w.client('ada', 0, { WebSocket, clock, random: () => 0 })
        : createChannels(await w.h.leaf(new Map([['wss://balancer/', gateway]]), { transport, clock, preset: 'lan' }));
    const room = await w.wait(browser.subscribe('room'));
    const seen = record(await w.wait(channels.subscribe('room')));
    await w.h.clock.advance(10_000);
    return { device, room, seen, channels, clock: w.h.clock };
  }

  test('does not repeat a message that subscribers have forgotten', async () => {
    const { device, room, seen, channels, clock } = await start();
    for (const at of range(3)) clock.schedule(at * 190_000, () => void channels.publish('room', chat, 'other'));
    const sent = outcomeOf(room.publish(chat, 'once'));
    // The gateway has the message, and its confirmation is in flight.
    await clock.advance(45);
    device.silence();
    await device.sleep(600_000);
    await clock.advance(20_000);
    const next = outcomeOf(room.publish(chat, 'next'));
    await clock.advance(1000);
    expect([sent.value, next.value]).toEqual([code('ERR_TIMEOUT', /slept/), 'done']);
    expect(seen.filter((one) => one !== 'other')).toEqual(['once', 'next']);
  });

  test('repeats an unconfirmed message after two minutes of sleep', async () => {
    const { device, room, seen, clock } = await start();
    device.silence();
    const sent = outcomeOf(room.publish(chat, 'once'));
    await device.sleep(120_000);
    await clock.advance(20_000);
    expect([sent.value, seen]).toEqual(['done', ['once']]);
  });

  test.each([120, 600])('delivers a message written offline before %i s of sleep', async (seconds) => {
    const { device, room, seen, clock } = await start();
    device.isOffline = true;
    device.reset();
    await clock.advance(2000);
    const sent = outcomeOf(room.publish(chat, 'once'));
    await device.sleep(seconds * 1000);
    device.isOffline = false;
    await clock.advance(20_000);
    expect([sent.value, seen]).toEqual(['done', ['once']]);
  });

  test('a message that expires in a sleep causes no gap', async () => {
    const { device, room, seen, clock } = await start();
    const own = record(room);
    void room.publish(chat, 'first');
    // The gateway sends a position every 10 s, and the tab needs one from after its message.
    await clock.advance(15_000);
    device.silence();
    const sent = outcomeOf(room.publish(chat, 'expired'));
    await device.sleep(170_000);
    void room.publish(chat, 'last');
    await clock.advance(20_000);
    expect([sent.value, seen, own]).toEqual([code('ERR_TIMEOUT'), ['first', 'last'], []]);
  });

  // So the number of gaps on a flapping link depends on how long its connections happen to last.
  test('repeats a gap only until it has read a whole replay', async () => {
    const { device, room, channels, clock } = await start();
    const own = record(room);
    const gapsAfter = async (ms: number) => {
      device.reset();
      await clock.advance(ms);
      return own.filter((one) => one === 'GAP').length;
    };
    device.reset();
    void channels.publish('room', chat, 'lost');
    clock.schedule(99_000, () => range(10).map(() => channels.publish('room', chat, 'x'.repeat(4000))));
    await device.sleep(100_000);
    device.bytesPerS = 8000;
    const gaps = [await gapsAfter(2000), await gapsAfter(2000), await gapsAfter(10_000), await gapsAfter(10_000)];
    expect(gaps).toEqual([1, 2, 3, 3]);
  });
});
