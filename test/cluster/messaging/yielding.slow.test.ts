/** Applications that work between their calls, and so keep the event loop busy. */
import { describe, expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { Turns } from '../../../src/base/turns.js';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { Harness, settled, VirtualClock } from '../../support/cluster-harness.js';

const row = defineMessage<number>('row');
const echo = defineRequest<number, number>('echo');

/** A clock whose time also passes during synchronous work, in which no timer fires. */
class WorkClock extends VirtualClock {
  #workMs = 0;

  override now(): number {
    return super.now() + this.#workMs;
  }

  work(ms: number): void {
    this.#workMs += ms;
  }

  afterTurn(run: () => void): void {
    setImmediate(run);
  }
}

describe('a loop of awaited calls lets the event loop turn', () => {
  const calls: Record<string, (self: Cluster, other: Cluster) => Promise<(n: number) => Promise<unknown>>> = {
    'send()': async (self, other) => (n) => self.send(other.id, row, n),
    'send() that rejects': async (self) => (n) => self.send(crypto.randomUUID(), row, n).catch(() => {}),
    'broadcast()': async (self) => (n) => self.broadcast(row, n),
    'request() to itself': async (self) => {
      self.handle(echo, ({ data }) => data);
      return (n) => self.request(self.id, echo, n);
    },
    'request() that is refused': async (self, other) => {
      other.handle(echo, () => new Promise<number>(() => {}));
      for (let n = 0; n < DEFAULT_LIMITS.pendingRequestsMax; n++) self.request(other.id, echo, n).catch(() => {});
      return (n) => expect(self.request(other.id, echo, n)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
    },
    'group.broadcast() without members': async (self) => {
      const group = createGroup(self, { where: { role: 'worker' } });
      return (n) => group.broadcast(row, n);
    },
    'group.requestAny() without members': async (self) => {
      const group = createGroup(self, { tag: 'worker' });
      return (n) => group.requestAny(echo, n).catch(() => {});
    },
    'publish()': async (self) => {
      const channels = createChannels(self);
      await channels.publish('room', row, 0);
      return (n) => channels.publish('room', row, n);
    },
    'a store write': async (self) => {
      const store = await createStore(self, { name: 'rows' });
      return (n) => store.register('last').set(n);
    },
  };

  test.each(Object.keys(calls))('%s', async (name) => {
    const h = new Harness();
    const clock = new WorkClock();
    const self = await h.member({ clock });
    const other = await h.member({ clock });
    await other.join(self.address);
    const starting = calls[name]?.(self, other);
    await clock.advance(2000);
    const call = await starting;
    let [callsInTurn, longest] = [0, 0];
    for (let n = 0; n < 20; n++) {
      if (callsInTurn++ === 0) setImmediate(() => (callsInTurn = 0));
      longest = Math.max(longest, callsInTurn);
      clock.work(8);
      await call?.(n);
    }
    expect(longest).toBeLessThanOrEqual(3);
  });
});

test('a member with unread sockets declares nobody dead', async () => {
  const h = new Harness();
  const clock = new WorkClock();
  const self = await h.member({ clock });
  const others = [await h.member({ clock }), await h.member({ clock })];
  for (const other of others) await other.join(self.address);
  await clock.advance(2000);
  const states: string[] = [];
  self.on('state', ({ member }) => states.push(member.state));
  let received = 0;
  for (const other of others) other.on(row, () => received++);
  for (let n = 0; n < 2000; n++) {
    clock.work(8);
    void self.send((others[n % 2] as Cluster).id, row, n);
  }
  await clock.advance(5000);
  expect(states).toEqual([]);
  expect(received).toBe(2000);
  expect(self.stats().pauses).toBe(1);
});

test('quick calls in separate turns never wait', async () => {
  const clock = new WorkClock();
  const turns = new Turns(clock);
  for (let n = 0; n < 3; n++) {
    expect([turns.yield(), turns.yield()]).toEqual([undefined, undefined]);
    await settled();
    clock.work(1000);
  }
});

test('a loop gets its share of a busy event loop', async () => {
  const clock = new WorkClock();
  const turns = new Turns(clock);
  let isRunning = true;
  const task = () => {
    clock.work(200);
    if (isRunning) setImmediate(task);
  };
  setImmediate(task);
  for (let n = 0; n < 100; n++) {
    clock.work(8);
    await turns.yield();
  }
  isRunning = false;
  expect(clock.now()).toBeLessThan(4 * 800);
});
