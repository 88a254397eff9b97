/** A room on a fake Durable Object, and real clients, in virtual time. */
import { onTestFinished } from 'vitest';
import { type ClientOptions, connect, defineMessage, defineRequest } from '../../src/client/index.js';
import type { RoomHandlers, RoomModules, RoomOptions } from '../../src/cloudflare/options.js';
import { Room } from '../../src/cloudflare/room.js';
import { VirtualClock } from '../support/virtual-clock.js';
import { FakeObject, type Route } from './fake-object.js';

export const chat = defineMessage<unknown>('chat');
export const ask = defineRequest<unknown, unknown>('ask');

export const SLEEP_MS = 15_000;
const EVENTS = ['connected', 'disconnected', 'subscribed', 'unsubscribed'] as const;

export type Awake = RoomHandlers & RoomModules;

export function roomWorld(options: (modules: RoomModules) => RoomOptions = () => ({}), connectWith = connect) {
  const clock = new VirtualClock();
  /** What the application has seen. */
  const seen = { wakes: 0, logins: 0, events: [] as string[] };
  const optionsOf = (modules: RoomModules): RoomOptions => {
    const own = options(modules);
    return {
      sleepAfterMs: SLEEP_MS,
      expose: [chat, ask],
      authorize: ({ ticket }) => ticket !== '' && ++seen.logins > 0 && { user: ticket },
      authorizeChannel: () => true,
      sharedState: () => modules.store.map('state'),
      ...own,
      setup(room) {
        seen.wakes++;
        for (const event of EVENTS) room.gateway.on(event, ({ user }) => seen.events.push(`${event} ${user}`));
        return own.setup?.(room);
      },
    };
  };
  const object = new FakeObject(clock, (platform) => new Room(platform, { extra: {}, options: optionsOf }));

  /** Advances time until a promise has settled. */
  async function wait<T>(promise: Promise<T>, ms = 20_000): Promise<T> {
    let isSettled = false;
    const settle = () => (isSettled = true);
    promise.then(settle, settle);
    await clock.advance(0);
    for (let passedMs = 0; !isSettled; passedMs += 10) {
      if (passedMs > ms) throw new Error(`not settled within ${ms} ms`);
      await clock.advance(10);
    }
    return promise;
  }

  function client(user: string, more: Partial<ClientOptions> = {}, own: Partial<Route> = {}, origin?: string) {
    const route: Route = { delayMs: 10, isCut: false, connections: 0, ...own };
    const WebSocket = object.webSocket(route, origin ? { origin } : {});
    const one = connectWith({ gateways: 'wss://room.example/', ticket: user, WebSocket, clock, logger: {}, ...more });
    onTestFinished(() => void one.close());
    return Object.assign(one, { route });
  }

  /** A client in the channel `room`, with presence and shared state. */
  async function tab(...given: Parameters<typeof client>) {
    const one = client(...given);
    const room = await wait(one.subscribe('room', { presence: 0 }));
    const users = () => [...room.users().keys()].sort().join();
    const own = {
      client: one,
      route: one.route,
      room,
      users,
      got: [] as unknown[],
      /** Gaps, and changes of `status` and `receiving`. */
      events: [] as string[],
      /** Every presence list. */
      lists: [] as string[],
      state: new Map() as ReadonlyMap<string, unknown>,
    };
    room.on(chat, ({ data }) => own.got.push(data));
    room.on('state', (entries) => (own.state = entries));
    room.on('gap', () => own.events.push('gap'));
    room.on('receiving', (value) => own.events.push(`receiving ${value}`));
    room.on('presence', () => own.lists.push(users()));
    one.on('status', ({ status }) => own.events.push(status));
    return own;
  }

  /** Waits until the room sleeps, and drops the object's memory. */
  async function sleep(ms = 2 * SLEEP_MS): Promise<void> {
    for (let passedMs = 0; !object.isAsleep; passedMs += 500) {
      if (passedMs > ms) throw new Error(`the room is awake after ${ms} ms`);
      await clock.advance(500);
    }
    await clock.advance(100);
    object.hibernate();
  }

  /** The tabs of `ada` and `ben` in a room that sleeps, with empty records. */
  async function sleepingPair() {
    const tabs = [await tab('ada'), await tab('ben')] as const;
    await sleep();
    for (const one of tabs) one.lists.length = 0;
    seen.events.length = 0;
    return tabs;
  }

  const use = <T>(work: (room: Awake) => T) => wait(object.room.use(work));
  return { clock, object, seen, wait, client, tab, sleep, sleepingPair, use };
}
