/** What a gateway offers to a room that sleeps. It *parks* a client by ending its session and leaving its socket open. */
import type { WebSocketLike } from '../transport/websocket/connection.js';
import type { ChannelUser } from './clients/options.js';

/** What others could see of a subscription. */
export interface ParkedSubscription {
  /** The client's number for it. */
  readonly number: number;
  readonly channel: string;
  readonly sender: string;
  /** Whether `channels.count` included it. */
  readonly isCounted: boolean;
  readonly presence: Uint8Array | undefined;
}

/** What others could see of a client. It grants nothing: the client is authorized again when it returns. */
export interface ParkedClient extends Pick<ChannelUser, 'id' | 'user' | 'tags'> {
  readonly subscriptions: readonly ParkedSubscription[];
}

/** A socket that outlives its gateway. Its platform answers text pings. */
export interface ParkableSocket extends WebSocketLike {
  /** Reports a close to the gateway, but not to the client. */
  park(client: ParkedClient): void;
}

/** A gateway, as its room sees it. */
export interface Parking {
  /** The number of connections. */
  readonly size: number;
  /** The packets that clients have sent, except heartbeats and those that only resume a subscription. */
  readonly packets: number;
  /**
   * Parks all clients, unless a connection or a callback still needs the gateway. Connections that have had their time
   * for a hello are closed, and may retry. @returns whether it did.
   */
  park(): boolean;
}
