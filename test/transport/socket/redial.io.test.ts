/** Unanswered dials, as in an outage: new ones start before TCP would retransmit, and the first to succeed is used. */
import { EventEmitter } from 'node:events';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { dialTcp } from '../../../src/transport/socket/dial.node.js';
import { member, SHARED } from '../../support/io/peers.js';

vi.mock('node:net', async (original) => ({ ...(await original<typeof import('node:net')>()), connect: vi.fn() }));

/** A socket that stays connecting until the test settles it. */
class Connecting extends EventEmitter {
  destroyed = false;

  destroy(error?: Error): void {
    this.destroyed = true;
    if (error) this.emit('error', error);
  }
}

const begun: Connecting[] = [];
beforeEach(() => {
  vi.useFakeTimers({ toFake: ['performance', 'setInterval', 'clearInterval'] });
  begun.length = 0;
  vi.mocked(connect).mockImplementation(() => {
    begun.push(new Connecting());
    return begun.at(-1) as never;
  });
});
afterEach(() => void vi.useRealTimers());

const HERE = { host: '127.0.0.1', port: 1 };

test('restarts an unanswered dial every two seconds', async () => {
  const dialled = dialTcp(HERE, new AbortController().signal);
  vi.advanceTimersByTime(1900);
  expect(begun).toHaveLength(1);
  vi.advanceTimersByTime(2200);
  expect(begun.map(({ destroyed }) => destroyed)).toEqual([false, true, false]);
  begun[2]?.emit('connect');
  expect(await dialled).toBe(begun[2]);
  vi.advanceTimersByTime(10_000);
  expect(begun.map(({ destroyed }) => destroyed)).toEqual([true, true, false]);
});

test('a refusal that takes over two seconds is reported', async () => {
  const dialled = dialTcp(HERE, new AbortController().signal);
  vi.advanceTimersByTime(2050);
  expect(begun.map(({ destroyed }) => destroyed)).toEqual([false, false]);
  begun[0]?.emit('error', new Error('refused'));
  await expect(dialled).rejects.toThrow('refused');
  expect(begun.map(({ destroyed }) => destroyed)).toEqual([true, true]);
});

test('a connect that throws in the timer rejects the dial', async () => {
  const dialled = dialTcp(HERE, new AbortController().signal);
  vi.mocked(connect).mockImplementation(() => {
    throw new Error('no descriptor');
  });
  vi.advanceTimersByTime(2000);
  await expect(dialled).rejects.toThrow('no descriptor');
});

test('does not restart a refused or abandoned dial', async () => {
  const refused = dialTcp(HERE, new AbortController().signal);
  begun[0]?.emit('error', new Error('refused'));
  await expect(refused).rejects.toThrow('refused');
  const stop = new AbortController();
  const given = dialTcp(HERE, stop.signal);
  vi.advanceTimersByTime(2000);
  stop.abort(new Error('enough'));
  await expect(given).rejects.toThrow('enough');
  vi.advanceTimersByTime(10_000);
  expect(begun).toHaveLength(3);
});

test('redials a replacement connection and uses the first to open', async () => {
  const dials: ((stream: Duplex) => void)[] = [];
  const dial = () => new Promise<Duplex>((resolve) => void dials.push(resolve));
  const written: number[] = [];
  const stream = (number: number) =>
    new Duplex({
      read() {},
      write(_chunk, _encoding, done) {
        written.push(number);
        done();
      },
      final(done) {
        this.push(null);
        done();
      },
    });
  const { transport } = await member({ dial });
  const send = () => transport.send('127.0.0.1:1', Uint8Array.of(1, 0, 7), SHARED);
  const renew = async (afterMs: number) => {
    vi.advanceTimersByTime(afterMs);
    transport.renew?.('127.0.0.1:1');
    await new Promise((resolve) => setImmediate(resolve));
  };
  const first = send();
  await vi.waitFor(() => expect(dials).toHaveLength(1));
  dials[0]?.(stream(0));
  await first;
  await renew(0);
  await renew(1000);
  expect(dials).toHaveLength(2);
  await renew(1000);
  expect(dials).toHaveLength(3);
  await send();
  dials[2]?.(stream(2));
  await vi.waitFor(async () => {
    await send();
    expect(written).toContain(2);
  });
  expect(written[1]).toBe(0);
  expect(written).not.toContain(1);
});
