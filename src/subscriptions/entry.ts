/** What a client or leaf knows of one subscription, across its connections. */
import type { GossipError } from '../base/errors.js';
import type { Call } from './calls.js';
import type { Login } from './login.js';
import type { SubscriptionState } from './subscription.js';

export interface Entry {
  readonly number: number;
  /** Empty for the inbox, which has the messages to the client's user. */
  readonly channel: string;
  readonly state: SubscriptionState;
  /** The presence state that the application has set last, and the login during which it did. */
  given: { readonly presence: Uint8Array | undefined; readonly login: Login };
  /** The state for the gateway. It is the given one, unless that is another user's. */
  presence: Uint8Array | undefined;
  /** Whether `authorizeChannel` has granted presence. It is assumed from `reconnect()` until the resume. */
  hasPresence: boolean;
  /** Whether the last gateway has granted the right to read. */
  reads?: boolean;
  /** Whether the present gateway offers snapshots. */
  hasSnapshot?: boolean;
  /** Whether it offers shared state. */
  hasState?: boolean | undefined;
  /** Whether the page shows shared state from before the latest resume. */
  isStateStale?: boolean;
  /** Whether the present gateway has reported on its loads. Otherwise its first round ends an earlier `stale`. */
  hasReport?: boolean;
  /** Present until a snapshot that the application wants has arrived. */
  snapshot?: 'due' | 'requested' | undefined;
  /**
   * Its own messages up to `seq` are delivered to it, because a snapshot that lacks them replaces
   * what the application has done with them.
   */
  echo?: { readonly sender: string; readonly user: string | undefined; seq: number } | undefined;
  /** The last failure of `snapshot`. */
  snapshotError?: GossipError | undefined;
  /** The number of its latest call to subscribe. */
  subscribeCall: number;
  /** It exists only for `publish`. */
  isPublisher?: true;
  stopIdleTimer?: () => void;
  /** The present gateway has accepted it. */
  isReady: boolean;
  /** The call that subscribes, until it ends. */
  call: Call | undefined;
  /** Settles the promise of `subscribe`. */
  settle?: (error?: GossipError) => void;
  readonly onRetry: ((error: GossipError) => void) | undefined;
  /** Temporary failures since it was last ready. */
  failures: number;
  stopRetryTimer?: () => void;
  seq: number;
  /** Its messages that are not confirmed. */
  readonly publishing: Set<Promise<unknown>>;
}
