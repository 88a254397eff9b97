/** The streams of a client or leaf, whose calls are requests to its gateway. */
import { pageClock } from '../base/clock.js';
import { GossipError } from '../base/errors.js';
import { Turns } from '../base/turns.js';
import { isSameUser } from '../subscriptions/login.js';
import type { Subscriptions } from '../subscriptions/subscriptions.js';
import { STREAM_CALL, STREAM_READ } from '../wire/client-packets.js';
import { READ } from '../wire/stream-reads.js';
import type { SendCall } from './calls.js';
import { BROWSER_PAGE_BYTES, CALL_MS, type StreamConnection } from './port.js';

/** Connects, unless it is connected. @throws GossipError `ERR_CLOSED` */
export type UseConnection = () => [subscriptions: Subscriptions, closed: AbortSignal];

/** Source: 10 MB/s at a round trip of 100 ms. */
const WINDOW_BYTES = 1024 * 1024;

export function throughGateway(use: UseConnection): SendCall {
  return async (call, { user }) => {
    if (user) throw new GossipError('ERR_OPTION', 'only servers may pass the option user');
    const [subscriptions, closed] = use();
    const { calls } = subscriptions;
    const request = (type: number, payload: Uint8Array, timeoutMs: number) =>
      new Promise<Uint8Array>((resolve, reject) => {
        if (closed.aborted) throw new GossipError('ERR_CLOSED', 'the connection to the gateway is closed');
        // After a logout, the next refusal would come only a minute later.
        const { problem } = calls;
        const isLoggedOut = subscriptions.nextUserCall < Infinity && problem?.code === 'ERR_REFUSED';
        if (type === STREAM_READ && isLoggedOut && !problem.temporary) throw problem;
        const settle = (error?: GossipError, bytes?: Uint8Array) =>
          error ? reject(error) : resolve(bytes as Uint8Array);
        calls.add({ kind: 'request', call: calls.nextNumber, type, payload }, settle, { timeoutMs });
      });
    const run = subscriptions.decode(await request(STREAM_CALL, subscriptions.encode(call), CALL_MS));
    const opener = subscriptions.admitted;
    const { clock } = subscriptions.host;
    const connection: StreamConnection = {
      clock,
      // A hidden tab may delay a timer by a minute.
      turns: new Turns(clock.afterTurn ? clock : pageClock()),
      closed,
      owner: '',
      pageBytes: BROWSER_PAGE_BYTES,
      windowBytes: WINDOW_BYTES,
      decode: (bytes) => subscriptions.decode(bytes),
      read: (read, timeoutMs) => request(STREAM_READ, READ.encode(read), timeoutMs),
      checkUser() {
        if (isSameUser(subscriptions.admitted, opener)) return subscriptions.nextUserCall < Infinity;
        throw new GossipError('ERR_REFUSED', 'the user has changed since the stream was opened');
      },
    };
    return typeof run === 'string' ? [run, connection] : undefined;
  };
}
