/** The options, inputs and effects of the pilot of automatic voters. */

import type { ReplicaInput } from '../input.js';
import type { SavedState } from '../messages.js';
import type { Replica } from '../replica.js';
import type { FoundingOptions } from './founding.js';
import type { Recovery } from './recovery.js';
import type { Survey } from './roll-call.js';
import type { Reply, Status } from './status.js';

export interface PilotOptions extends FoundingOptions {
  readonly boot: string;
  /** Whether this member is a full member with the tag. */
  readonly isCandidate: boolean;
  readonly isLeaf?: boolean | undefined;
  /** Whether it recovers a lost quorum when it has proof. */
  readonly recovers?: boolean | undefined;
  /** Whether `join` counts as proof. */
  readonly autoRecover?: boolean | undefined;
  /** A recovery may drop its state, because it waits out all leases. */
  readonly hasOnlyLeases?: boolean | undefined;
  replica(): Replica | undefined;
  /** The state of the replicated machine. */
  snapshot(): unknown;
  /** The longest lease that the quorum may have granted, in ms. */
  longestMs(): number;
  wallMs(): number;
  random(): number;
}

/** A status request in flight. The `reply` input returns it. */
export interface RequestEffect {
  readonly type: 'ask';
  readonly to: string;
  readonly atMs: number;
  /** The pass of the roll call that it belongs to. */
  readonly pass?: number;
  readonly promises: number;
  readonly leaving: boolean;
}

export type PilotInput =
  | { readonly type: 'tick' }
  /** A full member has sent its status. The response is `status()` after this input. */
  | { readonly type: 'request'; readonly from: string; readonly status: Status }
  | { readonly type: 'reply'; readonly request: RequestEffect; readonly reply: Reply }
  | { readonly type: 'surveyed'; readonly pass?: number | undefined; readonly survey: Survey }
  | { readonly type: 'recover'; readonly recovery: Recovery }
  /** An operator has confirmed that nothing runs at the addresses of `join` that do not respond. */
  | { readonly type: 'confirm' }
  /** Another member has announced its leave. */
  | { readonly type: 'member-left'; readonly name: string; readonly address: string }
  /** This member gives up its vote, and goes on using the quorum. */
  | { readonly type: 'drain' }
  /** A request of this member has not found the leader. */
  | { readonly type: 'missed-leader' }
  | { readonly type: 'leave' };

export type PilotEffect =
  | RequestEffect
  | { readonly type: 'survey'; readonly pass?: number }
  | { readonly type: 'recovering'; readonly because: string }
  /** Stops the replica, and with an `id` starts another one. */
  | { readonly type: 'replace'; readonly id?: string; readonly saved?: SavedState }
  | { readonly type: 'input'; readonly input: ReplicaInput }
  | { readonly type: 'log'; readonly level: 'info' | 'warn' | 'error'; readonly text: string }
  /** This member may exit, after it has sent its status to `recipients`. */
  | { readonly type: 'left'; readonly recipients: readonly string[] };
