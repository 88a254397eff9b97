/** What a closing connection gives to its socket. Deno's process lives until the peer has read all of it. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { plainClock } from '../../../src/base/clock.js';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { CLOSE, WebSocketConnection } from '../../../src/transport/websocket/connection.js';
import { WrappedSocket } from '../../../src/transport/websocket/pushed.js';

test.each([
  { peer: 'is too slow', code: CLOSE.slow, silentMs: 0, canTerminate: false, getsQueue: false },
  { peer: 'has stalled', code: CLOSE.going, silentMs: 3000, canTerminate: false, getsQueue: false },
  { peer: 'still reads', code: CLOSE.going, silentMs: 500, canTerminate: false, getsQueue: true },
  { peer: 'can be terminated', code: CLOSE.slow, silentMs: 3000, canTerminate: true, getsQueue: true },
  {
    peer: 'stalls outside Deno',
    code: CLOSE.going,
    silentMs: 3000,
    canTerminate: false,
    isDeno: false,
    getsQueue: true,
  },
])(
  'a peer that $peer gets the queue: $getsQueue',
  async ({ code, silentMs, canTerminate, isDeno = true, getsQueue }) => {
    if (isDeno) vi.stubGlobal('Deno', {});
    onTestFinished(() => void vi.unstubAllGlobals());
    let [nowMs, sentBytes] = [0, 0];
    const send = (data: string | Uint8Array) => {
      sentBytes += data.length;
    };
    const socket = new WrappedSocket({ readyState: 1, send, close() {} }, new Headers());
    Object.assign(socket, { bufferedAmount: 0 }, canTerminate && { terminate() {} });
    const connection = new WebSocketConnection(socket, {
      ...{ limits: DEFAULT_LIMITS, timeoutMs: 60_000, idleTimeoutMs: 60_000, role: 'accepted', ownAddress: '-' },
      ...{ onHello() {}, onFrame() {}, onClose() {}, count() {} },
      clock: plainClock(() => nowMs),
    });
    for (const data of ['isogossip 1 -', 'paced']) socket.emit({ type: 'message', data });
    await connection.write(new Uint8Array(500_000));
    nowMs += silentMs;
    connection.close(code);
    expect(sentBytes > 500_000).toBe(getsQueue);
  },
);
