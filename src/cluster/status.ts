/** The status of a member, derived from what it knows about the others, and its response to health probes. */
import { hideUrlSecrets, shorten } from '../base/errors.js';
import type { HealthReason, HealthReasons } from '../base/health-reason.js';
import type { MemberId } from '../base/member-id.js';
import type { MembershipChange } from '../protocol/effect.js';
import type { Machine } from '../protocol/machine.js';

/**
 * The connection status of a member.
 *
 * - `connecting`: it has seeds or gateways, and none has responded yet. If the only seed that
 *   responds is the member itself, it counts as the first member, unless another seed has rejected it.
 * - `connected`: it knows other live members, or it is the first member, or all others have left
 *   gracefully.
 * - `isolated`: it considers all other members dead, or its own network connection has failed.
 * - `leaving`: `leave()` is waiting for requests to finish or for modules to close.
 * - `closed`: it has left, or `close()` was called.
 */
export type ClusterStatus = 'connecting' | 'connected' | 'isolated' | 'leaving' | 'closed';

/** The status of this member has changed. */
export interface StatusEvent {
  readonly type: 'status';
  readonly status: ClusterStatus;
  readonly previous: ClusterStatus;
}

/** The result of `cluster.health()`. */
export interface Health {
  readonly status: ClusterStatus;
  /**
   * Whether the member should receive traffic: its status is `connected` or `isolated`. An isolated
   * member stays ready, because the survivor of two members cannot tell whether the other member or
   * its own network has failed. A service that cannot work alone should check `status`. A restarted
   * voter of locks, elections or quorums becomes ready when it is safe to restart the next voter.
   * A member that is starting (until 5 s after its join) also waits until its stores have their data,
   * for at most 60 s, or without a limit if a store is only in memory and a seed has another key, cluster name or codec. If three replicas run and one votes alone, it waits until three vote, for at most 20 s.
   */
  readonly ready: boolean;
  /** False when the member is closed, so that the process needs a restart. */
  readonly live: boolean;
  /** The reasons why the member is not ready, followed by recent warnings. */
  readonly reasons: readonly string[];
}

/** How long a warning counts as a reason after it was logged. Source: guess, for probes that look each minute. */
const WARNING_MS = 600_000;
const WARNINGS_MAX = 10;

export class Status {
  /** When the first join ended, or when a member without seeds started. Infinite while it is connecting. */
  joinedMs: number;
  /** At a leaf: why its gateways refused it, if that is how its latest attempt ended. */
  refusal: string | undefined;
  /** Other full members that are alive or suspect. */
  readonly #others = new Set<MemberId>();
  /** Whether the last of them died without announcing a leave. */
  #lost = false;
  #closed = false;
  #leaving = false;
  /** Why the last attempt to join failed. */
  #why = '';
  /** Why a seed rejects this member. It counts only until this member has known another. */
  #rejection: string | undefined;
  #hasMet = false;
  #last: ClusterStatus;
  readonly #sources: (() => HealthReasons)[] = [];
  /** The latest warnings, and when each was logged. */
  readonly #warnings = new Map<string, { atMs: number; reason: HealthReason }>();

  /**
   * @param seeking - there are seeds or gateways that have not responded yet.
   * @param tell - called for each change.
   */
  constructor(
    private readonly core: Machine,
    private seeking: boolean,
    private readonly notify: (status: ClusterStatus, previous: ClusterStatus) => void,
  ) {
    this.#last = this.now;
    this.joinedMs = seeking ? Number.POSITIVE_INFINITY : core.nowMs;
  }

  get now(): ClusterStatus {
    if (this.#closed) return 'closed';
    return this.#leaving ? 'leaving' : this.connection;
  }

  /** Why a seed rejects this member, unless it has known another. */
  get rejection(): string | undefined {
    return this.#rejection;
  }

  /** What the status would be without `leave()` and `close()`. */
  get connection(): ClusterStatus {
    const { state, via } = this.core.self;
    // A leaf without a gateway is suspect in its own table. A full member whose own link has failed accepts that it is
    // dead.
    if ((state === 'suspect' && via) || state === 'dead') return 'isolated';
    if (this.#others.size > 0) return 'connected';
    // A leaf with a gateway is connected, also when it knows no other member.
    if (this.#lost && !via) return 'isolated';
    return this.seeking || this.#rejection ? 'connecting' : 'connected';
  }

  /** @param waiting - why modules that are built on this member are not ready. */
  health(waiting: HealthReasons): Health {
    const status = this.now;
    return {
      status,
      ready: (status === 'connected' || status === 'isolated') && waiting.length === 0,
      live: status !== 'closed',
      reasons: this.reasons(waiting).flatMap(({ kind, text }) => (kind === 'advice' ? [] : text)),
    };
  }

  /** The reasons of {@link health} with their kinds, and advice. */
  reasons(waiting: HealthReasons): HealthReason[] {
    for (const [text, { atMs, reason }] of this.#warnings) {
      // A seed that does not respond no longer matters once this member has found the cluster.
      if (this.core.nowMs - atMs > WARNING_MS || (reason.kind === 'seed' && this.#others.size > 0))
        this.#warnings.delete(text);
    }
    const why: Record<ClusterStatus, string[]> = {
      connecting: [
        this.refusal ?? this.#rejection ?? `no seed or gateway has responded yet${this.#why && `: ${this.#why}`}`,
      ],
      connected: [],
      // Pages show a leaf's reason to visitors.
      isolated: [
        this.refusal ?? (this.core.self.via ? 'no connection to the server; reconnecting' : 'no other member responds'),
      ],
      leaving: ['this member is leaving'],
      closed: ['this member is closed'],
    };
    return [
      ...why[this.now],
      ...waiting,
      ...this.#sources.flatMap((problems) => problems()),
      ...this.core.incidents.open.map(({ message }) => message),
      ...Array.from(this.#warnings.values(), ({ reason }) => reason),
    ]
      .map((one): HealthReason => (typeof one === 'string' ? { kind: 'problem', text: one } : one))
      .map((one) => ({ ...one, text: hideUrlSecrets(one.text) }));
  }

  /** Adds a source of ongoing problems that leave the member ready. */
  include(problems: () => HealthReasons): void {
    this.#sources.push(problems);
  }

  /** Keeps a logged warning. Warnings with a code are incidents, which the core knows until they are over. */
  warned(message: string, { code, detail, seed, counter, callback }: Record<string, unknown> = {}): void {
    if (code !== undefined) return;
    const text = shorten(detail ? `${message}: ${detail}` : message);
    this.#warnings.delete(text);
    const kind = counter ? 'dropped' : callback ? 'callback' : seed ? 'seed' : 'problem';
    this.#warnings.set(text, { atMs: this.core.nowMs, reason: { kind, name: counter as string | undefined, text } });
    const [oldest] = this.#warnings.keys();
    if (oldest !== undefined && this.#warnings.size > WARNINGS_MAX) this.#warnings.delete(oldest);
  }

  /** Removes the warnings about a problem that is over. */
  resolved(pattern: RegExp): void {
    for (const text of this.#warnings.keys()) if (pattern.test(text)) this.#warnings.delete(text);
  }

  /** Records that a join has begun, succeeded or failed. Failed seeds are retried. */
  joining(outcome: 'asked' | 'answered' | Error): void {
    this.seeking = outcome !== 'answered';
    this.#why = outcome instanceof Error ? outcome.message : '';
    this.#compare();
  }

  rejected(reason: string | undefined): void {
    if (!this.#hasMet) this.#rejection = reason;
    this.#compare();
  }

  changed({ kind, row, ...change }: MembershipChange): void {
    if (kind !== 'state') return;
    const { state, previous } = change as Extract<MembershipChange, { kind: 'state' }>;
    if (row !== this.core.self) {
      if ((state === 'alive' || state === 'suspect') && !row.via) {
        this.#others.add(row.id);
        this.#hasMet = true;
        this.seeking = false;
        this.#rejection = undefined;
      } else if (this.#others.delete(row.id)) this.#lost = state === 'dead' && previous !== 'leaving';
    }
    this.#compare();
  }

  leave(): void {
    this.#leaving = true;
    this.#compare();
  }

  close(): void {
    this.#closed = true;
    this.#compare();
  }

  #compare(): void {
    const previous = this.#last;
    this.#last = this.now;
    if (this.#last !== 'connecting') this.joinedMs = Math.min(this.joinedMs, this.core.nowMs);
    else if (!this.#hasMet) this.joinedMs = Number.POSITIVE_INFINITY;
    if (this.#last !== previous) this.notify(this.#last, previous);
  }
}
