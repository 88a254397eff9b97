/** The parts of a shell that only some members have. */
import type { GossipError } from '../base/errors.js';
import type { MemberId } from '../base/member-id.js';
import type { ShortPath } from '../protocol/delivery/short-path.js';
import type { RequestInput } from '../protocol/requests/requests.js';
import type { FirstJoin } from './first-join.js';
import type { Credits } from './messaging/credits.js';
import type { Pressure } from './messaging/pressure.js';
import type { ServerCalls } from './messaging/server-calls.js';

/** What only a full member has. `create-cluster.ts` creates it, so a page loads none of its code. */
export interface ServerParts {
  readonly firstJoin: FirstJoin;
  readonly seedCheck: SeedVerdict;
  readonly calls: ServerCalls;
  /** Backpressure for broadcasts. Those of a leaf are confirmed one by one instead. */
  readonly pressure: Pressure;
  /** Lets the senders of delivered messages send more. */
  readonly credits: Credits;
  /** Only with sockets. */
  readonly shortPath?: ShortPath;
  /** With `shortPath`: call it after each `send()`. @returns resolves when messages that have waited too long are written. */
  readonly flushOverdue?: (to: MemberId) => Promise<void> | undefined;
}

/** What `seed-check.ts` tells the other parts, and learns from stores. */
export interface SeedVerdict {
  /** Whether a seed has responded, and it is not known yet whether a replica there refuses this member. */
  readonly isAsking: boolean;
  /** Names a running seed with another key, cluster name or codec, whose data this member may lack. */
  readonly mismatch: string | undefined;
  /** Why a seed that has responded does not admit this member. */
  readonly refusal: string | undefined;
  storeOpened(): void;
  /** A store has found a replica with complete data, so this member is in the running cluster. */
  admitted(): void;
}

/** What only a leaf has. `create-leaf.ts` creates it. */
export interface LeafParts {
  /** As `Shell.call`, for a request to `OWN_GATEWAY`. */
  requestGateway(request: Omit<RequestInput, 'ref'>, signal: AbortSignal | undefined): Promise<unknown>;
  /** With channels: delays a response of the gateway until shared state has caught up. */
  waitForState?: (deadlineMs: number, signal: AbortSignal | undefined) => Promise<void>;
  /** Why its gateways have refused it, until one admits it. */
  refusal?: GossipError | undefined;
}

/** What the optional parts of a member tell each other. The shell neither reads nor writes it. */
export interface Notes {
  /** It has owned keys of a ring, which pass to other members as soon as it begins to leave. */
  isRingOwner?: boolean;
  /** A module has lost data while this member left. */
  loss?: Error | undefined;
  /** The stores that other servers may save, and have compared with this one, which lacks them. */
  storesElsewhere?: Set<string>;
  /** How many stores wait for their data. */
  openingStores?: number;
  /** At a full member: removes the handler that responds for stores until the first one opens. */
  endStoreless?: () => void;
}
