/**
 * Calls `authorize` again within each hour for a user's connection that has no `expiresAt`, so that an open tab does not
 * outlive its login. While the identity stays the same, the connection continues with the new result.
 */
import { isolate } from '../base/async-context.js';
import type { Clock } from '../base/clock.js';
import type { Random } from '../protocol/random.js';
import type { Grant } from './access-control.js';
import { type Admission, type AuthorizeInput, decide } from './admission.js';
import type { KeptRequest } from './kept-request.js';
import type { Account } from './limits/accounts.js';
import { CALLBACK_MS, type CallbackQueue, isAbort, isFinal } from './limits/callback-queue.js';
import { READ_SHARED_COOKIE, withoutCookies } from './withheld-cookies.js';

type Minutes = readonly [from: number, to: number];

/** The time until the next check. It varies, because a deploy connects all browsers together. */
const CHECK_MINUTES: Minutes = [45, 59];
/** The same after an exception of the application. */
const RETRY_MINUTES: Minutes = [1, 5];

/** Checks that fail for this long end the access, because a callback may throw for a deleted user. Source: guess, above an outage. */
const FAILING_MS_MAX = 24 * 3_600_000;

const OTHER_USER_WARNING =
  "the hourly call of authorize returned another user for a connection's first request, so the browser must reconnect; " +
  'if authorize consumes a ticket, counts seats or invents a user, return expiresAt, which may be Infinity';

/** The connection that is checked. */
interface Checked {
  readonly host: {
    readonly clock: Clock;
    readonly random: Random;
    readonly authorize: AuthorizeInput | undefined;
    readonly authorizeQueue: CallbackQueue;
    mistake(text: string): void;
    failed(counter: 'authorizeFailed', callback: string, error: unknown): void;
  };
  /**
   * Applies a new result with the same identity.
   * @returns `undefined` if that needs a new connection. The promise tells whether all callbacks have succeeded.
   */
  readmit(admission: Admission): Promise<boolean> | undefined;
}

/** The first admission. */
interface First {
  readonly admission: Admission;
  readonly request: KeptRequest;
  /** The socket is shared by tabs, and its cookies may be a former user's. */
  readonly hidesCookies: boolean;
  readonly account: Account;
  readonly grant: Grant;
}

/** What a connection cannot change, because its `from` is frozen. A database may return tags in any order. */
function identityOf({ user, scope, tags, session }: Admission): string {
  return JSON.stringify([user, scope, tags?.toSorted(), session === undefined]);
}

export class LoginCheck {
  readonly #user: string | undefined;
  readonly #identity: string;
  readonly #hidesCookies: boolean;
  readonly #account: Account;
  readonly #grant: Grant;
  /** Absent if it does not fit into the user's memory. The browser then reconnects for the check. */
  #request: KeptRequest | undefined;
  /** Cancels the timer, or the running call. */
  #cancel: (() => void) | undefined;
  #isStopped = false;
  /** The first failure since all callbacks have last succeeded. */
  #failedMs: number | undefined;
  /** The `expiresAt` of a check whose callbacks have not all succeeded yet. */
  #endMs: number | undefined;

  constructor(
    private readonly connection: Checked,
    { admission, request, hidesCookies, account, grant }: First,
  ) {
    this.#user = admission.user;
    this.#identity = identityOf(admission);
    this.#hidesCookies = hidesCookies;
    this.#account = account;
    this.#grant = grant;
    this.#request = account.keep(request.bytes) ? request : undefined;
    this.#checkIn(CHECK_MINUTES);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
    this.#account.keptBytes -= this.#request?.bytes ?? 0;
    this.#request = undefined;
  }

  #checkIn([from, to]: Minutes): void {
    const { clock, random } = this.connection.host;
    if (this.#isStopped) return;
    this.#cancel?.();
    const waitMs = from * 60_000 + random.below((to - from) * 60_000);
    this.#cancel = isolate(() => clock.schedule(waitMs, () => void this.#check()));
  }

  /** Never rejects. */
  async #check(): Promise<void> {
    const { host } = this.connection;
    let verdict: Admission | string;
    try {
      verdict = this.#request ? await this.#authorize(this.#request) : 'the request was not kept';
    } catch (error) {
      if (!this.#isStopped || !isAbort(error)) host.failed('authorizeFailed', 'authorize', error);
      return isFinal(error) ? this.#renew() : this.#retry();
    }
    if (this.#isStopped) return;
    if (typeof verdict === 'string') return this.#renew();
    if (verdict.user && verdict.user !== this.#user) host.mistake(OTHER_USER_WARNING);
    const { expiresAt } = verdict;
    const hasExpired = Number(expiresAt) <= host.clock.epochMs + host.clock.now();
    const applied = !hasExpired && identityOf(verdict) === this.#identity && this.connection.readmit(verdict);
    if (!applied) return this.#renew();
    // Before the wait, which never ends if a leaf closes its channels meanwhile.
    if (expiresAt === undefined) this.#checkIn(CHECK_MINUTES);
    else {
      this.#endMs = Number(expiresAt);
      this.#grant.expireAt(this.#endMs);
    }
    if (!(await applied)) return this.#retry();
    this.#failedMs = undefined;
    if (expiresAt !== undefined) this.stop();
  }

  #retry(): void {
    const nowMs = this.connection.host.clock.now();
    this.#failedMs ??= nowMs;
    if (nowMs - this.#failedMs < FAILING_MS_MAX) this.#checkIn(RETRY_MINUTES);
    else this.#renew();
  }

  async #authorize(kept: KeptRequest): Promise<Admission | string> {
    const { authorize, authorizeQueue, clock, mistake } = this.connection.host;
    let hasReadCookie = false;
    let stopTimer: (() => void) | undefined;
    const call = authorizeQueue.add(this.#account, ({ signal }) => {
      stopTimer = clock.schedule(CALLBACK_MS, () => call.abort());
      const request = this.#hidesCookies ? withoutCookies(kept.read(), () => (hasReadCookie = true)) : kept.read();
      return decide(authorize as AuthorizeInput, request, signal);
    });
    this.#cancel = call.abort;
    const verdict = await call.result.finally(() => stopTimer?.());
    if (!hasReadCookie) return verdict;
    mistake(`refused a browser: ${READ_SHARED_COOKIE}`);
    return READ_SHARED_COOKIE;
  }

  #renew(): void {
    if (this.#isStopped) return;
    this.stop();
    this.#grant.renewNow(this.#endMs);
  }
}
