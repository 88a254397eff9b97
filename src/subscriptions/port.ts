/**
 * The interface between a hub (a server that has channels) and its subscribers, and the limits that
 * servers and browsers both check. A gateway attaches one subscriber for each browser subscription.
 */

import { GossipError } from '../base/errors.js';
import { isWellFormed, utf8Bytes } from '../base/normalize.js';
import { checkKind } from '../base/read-options.js';
import type { TYPES } from '../messages/message-types.js';
import type { ChannelMessage, Position, PresenceChange } from '../wire/client-packets.js';

export type { ChannelMessage, Position, PresenceChange };

/** The longest channel name, in UTF-8. Source: the limit of tags. */
const NAME_BYTES_MAX = 255;
/** The largest encoded presence state. Source: guess; a name, an avatar URL and a cursor. */
export const PRESENCE_BYTES_MAX = 1024;
/** How long presence outlives a broken connection. Source: guess; several reconnect attempts. */
export const LINGER_MS = 10_000;

/** A message of this type stands for one that cannot be delivered. Subscribers emit `gap`. */
export const GAP_TYPE: (typeof TYPES)['channelFrame']['type'] = 121;

/** A message of this type tells gateways to load a channel's shared state again. No application gets it. */
export const REFRESH_TYPE: (typeof TYPES)['channelControl']['type'] = 122;

/**
 * The channel of a user's inbox is this, followed by the user. Half of a surrogate pair is no valid name, so no
 * application or browser can name that channel.
 */
export const INBOX = '\udc00';

export function isInbox(channel: string): boolean {
  return channel.charCodeAt(0) === 0xdc00;
}

/** One subscription at a hub. Its callbacks must not throw, and may only call `detach`. */
export interface Subscriber {
  readonly channel: string;
  /** The same at every hub. It is also the key of the subscription's presence. */
  readonly sender: string;
  readonly user: string | undefined;
  /** Whether it receives messages and gaps. */
  readonly reads: boolean;
  /** Whether it receives presence. */
  readonly watches: boolean;
  /** Called once, before all other callbacks except `ended`. */
  ready(position: Position, presence: readonly PresenceChange[]): void;
  message(message: ChannelMessage): void;
  presence(changes: readonly PresenceChange[]): void;
  gap(): void;
  /**
   * Takes the messages since its position, right after `ready`. Without it they go to `message`.
   * @param bytes - what the hubs have read and sent for it, including messages that it does not get.
   */
  replay?(messages: readonly ChannelMessage[], bytes: number): void;
  /** The hub has detached it: `ERR_REFUSED` if access was revoked, or `ERR_CLOSED`. */
  ended(error: GossipError): void;
}

/** How a subscriber starts. */
export interface AttachOptions {
  /** Resumes an earlier subscription. */
  readonly position?: Position | undefined;
  readonly presence?: Uint8Array | undefined;
  /** If the presence list is full, it starts without its entry. The hub adds the entry when there is capacity. */
  readonly isPresenceOptional?: boolean | undefined;
}

/** The last position of a hub. A subscriber whose position is below `floor` has missed a message. */
export interface HubEnd extends Position {
  readonly floor: number;
}

/** What lets a hub without others end, and another one take its place. */
interface HubSleep {
  /** Whether subscribers have yet to hear of a change of presence. */
  isPresenceDue(): boolean;
  presenceOf(subscriber: Subscriber): Uint8Array | undefined;
  end(): HubEnd;
  /** Call it before the hub is used. */
  continueFrom(end: HubEnd): void;
}

/** A hub, as a gateway uses it. */
export interface ChannelPort {
  readonly sleep: HubSleep;
  isServerOnly(name: string): boolean;
  /** @throws GossipError `ERR_REFUSED` (server-only), `ERR_CLOSED`, `ERR_TOO_LARGE`, `ERR_OVERLOADED` */
  attach(subscriber: Subscriber, options?: AttachOptions): void;
  /** @param linger - the subscriber may come back at any hub, so its presence stays for a while. */
  detach(subscriber: Subscriber, linger: boolean): void;
  /**
   * If the list is full, the hub adds the entry when there is capacity.
   * @param state - at most `PRESENCE_BYTES_MAX`.
   */
  setPresence(subscriber: Subscriber, state: Uint8Array | undefined): void;
  /**
   * Publishes for a subscriber that is ready.
   * @param confirmed - called when every hub that wants the channel has the message or is gone.
   *   Until then the sender must repeat the message, and all later ones, when it moves.
   * @throws GossipError `ERR_OVERLOADED`, `ERR_TOO_LARGE`, `ERR_CLOSED`
   */
  publish(
    subscriber: Pick<Subscriber, 'channel' | 'sender' | 'user'>,
    seq: number,
    type: string | number,
    payload: Uint8Array,
    confirmed: () => void,
    browserContext?: string,
  ): void;
  /** The number of subscribers that a channel has at this hub. */
  subscribers(channel: string): number;
  /** Whether this server's own application is one of them. */
  hasServerSubscriber(channel: string): boolean;
  /** The position of all subscribers that are ready. */
  position(): Position;
  /** Tells `isOnline` which users are connected. @returns a function that removes the gateway. */
  addGateway(hasUser: (user: string) => boolean): () => void;
  /** @returns a function that removes the listener. */
  onRevoke(listener: (user: string, channel: string, isLate: boolean) => void): () => void;
  /** This member's own `refresh` awaits the listener's result. @returns a function that removes the listener. */
  onRefresh(listener: (channel: string) => unknown): () => void;
}

/** @throws GossipError `ERR_OPTION`, `ERR_TOO_LARGE` */
export function checkChannelName(name: string, what = 'channel name'): void {
  checkKind(what, name, 'text');
  if (name === '' || !isWellFormed(name))
    throw new GossipError('ERR_OPTION', `${what} must be non-empty, valid Unicode`);
  if (utf8Bytes(name) > NAME_BYTES_MAX) {
    throw new GossipError('ERR_TOO_LARGE', `${what} has ${utf8Bytes(name)} bytes; the limit is ${NAME_BYTES_MAX}`);
  }
}

/** Compares two presence entries. */
export function isSamePresence(a: PresenceChange | undefined, b: PresenceChange | undefined): boolean {
  return isSameBytes(a?.state, b?.state) && (!a?.state || a.user === b?.user);
}

/** Compares two encoded values, which may be absent. */
export function isSameBytes(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (!a || a.length !== b?.length) return a === b;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}

/**
 * Short messages that wait go to each subscriber in a *run* of up to this many. Loading a subscriber into the CPU cache
 * takes several times as long as passing a message to it.
 */
export const RUN_MESSAGES = 32;
export const RUN_PAYLOAD_BYTES = 1024;
