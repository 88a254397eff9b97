/**
 * The steps from SIGTERM to the exit of a process. All calls of `withShutdown` share them, so that several ports,
 * several members and hot reloads make one shutdown.
 */
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { isatty } from 'node:tty';
import { errorMessage } from '../base/errors.js';
import type { Cluster } from '../index.js';

/** The options of `withShutdown`. The platform's grace period must cover the three times and 9 s more. */
export interface ShutdownOptions {
  /**
   * How long the member keeps serving while it is not ready, so that the load balancer can notice. Ctrl-C on a terminal
   * skips this. Default: 5000.
   */
  noticeMs?: number | undefined;
  /** How long open HTTP requests may take after that, before the member leaves. Default: 5000. */
  requestsMs?: number | undefined;
  /** The timeout of `leave()`. Default: 10,000. */
  leaveMs?: number | undefined;
  /**
   * Runs after `leave()`, even if that rejects. Close your database here. The process exits when it has finished, and
   * at the latest 9 s after `leaveMs` has passed. The functions of several calls run once each, in order.
   */
  beforeExit?: (() => unknown) | undefined;
}

/** A call of `withShutdown`. */
export interface Origin {
  /** The name and file of the function that made it. */
  readonly caller: string | undefined;
  /** Whether there has been a hot reload since. */
  isStale(): boolean;
}

/** An HTTP server that has had a request. */
export interface Listener {
  /** Refuses new connections, and keeps open requests and WebSockets. */
  close(): unknown;
  /** Ends the keep-alive connections that have no request. */
  closeIdle?(): unknown;
  /** The open requests, if the runtime counts them. */
  pending?(): number;
}

/** Source: `leave()` can overrun by 7 s, and the default times plus this must fit the usual grace period of 30 s. */
const OVERTIME_MS = 9000;
/** Source: guess, long enough to read the request of a connection that was accepted just before the port closed. */
const POLL_MS = 50;
const SHUTDOWN = Symbol.for('isogossip.shutdown');

/** Returns the shutdown of this process. The first call installs the signal handlers. */
export function processShutdown(): ProcessShutdown {
  const global = globalThis as { [SHUTDOWN]?: ProcessShutdown };
  global[SHUTDOWN] ??= new ProcessShutdown();
  return global[SHUTDOWN];
}

export class ProcessShutdown {
  #step: 'serving' | 'notice' | 'requests' | 'leave' = 'serving';
  #members: Cluster[] = [];
  readonly #times: Omit<ShutdownOptions, 'beforeExit'> = {};
  readonly #beforeExit = new Map<() => unknown, Origin>();
  readonly #listeners = new Map<object, Listener>();
  /** For each open request, what ends its keep-alive connection. */
  readonly #requests = new Set<{ endKeepAlive: (() => void) | undefined }>();
  readonly #unreachable = new FinalizationRegistry<() => void>((release) => release());
  #closesPorts = false;

  constructor() {
    process.on('SIGTERM', () => this.#run(true));
    // Fly.io and PM2 stop a process with SIGINT.
    process.on('SIGINT', () => this.#run(!isatty(0)));
  }

  get hasBegun(): boolean {
    return this.#step !== 'serving';
  }

  /** Whether a new request gets 503. Behind a closed port only a few can still arrive, so those are served. */
  get refuses(): boolean {
    return this.#step === 'leave' || (this.#step === 'requests' && !(this.#closesPorts && this.#listeners.size > 0));
  }

  /** Adds a member. Its times replace the same ones of earlier calls. */
  add(member: Cluster, { beforeExit, ...times }: ShutdownOptions, origin: Origin): void {
    Object.assign(this.#times, times);
    // Other code may not run again after a reload, so its functions stay.
    for (const [run, { caller, isStale }] of this.#beforeExit)
      if (beforeExit && caller === origin.caller && isStale()) this.#beforeExit.delete(run);
    if (beforeExit) this.#beforeExit.set(beforeExit, origin);
    if (this.hasBegun) member.shell.isExiting = true;
    if (this.#members.includes(member)) return;
    this.#members = [...this.#members.filter(({ status }) => status !== 'closed'), member];
    member.shell.extend({ notReady: () => (this.hasBegun ? ['this process is shutting down'] : []) });
  }

  /** Remembers the server at which a request has arrived. */
  addListener<T extends object>(server: T, describe: (server: T) => Listener): void {
    if (this.#listeners.has(server)) return;
    const listener = describe(server);
    this.#listeners.set(server, listener);
    if (this.#closesPorts) void this.#attempt('closing the port', listener.close);
  }

  /** Makes the member's leave wait for a request. @returns the function to call when it has ended. */
  hold(endKeepAlive?: () => void): () => void {
    const request = { endKeepAlive };
    this.#requests.add(request);
    if (this.hasBegun) endKeepAlive?.();
    return () => void this.#requests.delete(request);
  }

  /**
   * Makes the member's leave wait until a promise settles or is garbage collected. A handler never returns if it
   * waits for the `end` of an upload, or for a `drain`, after its visitor has gone.
   */
  holdFor<T>(work: Promise<T>): Promise<T> {
    const release = this.hold();
    this.#unreachable.register(work, release, release);
    return work.finally(() => {
      this.#unreachable.unregister(release);
      release();
    });
  }

  async #run(givesNotice: boolean): Promise<void> {
    // Heroku and npm can deliver a signal twice.
    if (this.hasBegun) return;
    const { noticeMs = 5000, requestsMs = 5000, leaveMs = 10_000 } = this.#times;
    this.#step = 'notice';
    for (const { shell } of this.#members) shell.isExiting = true;
    for (const { endKeepAlive } of this.#requests) endKeepAlive?.();
    if (givesNotice) await sleep(noticeMs);

    this.#step = 'requests';
    await this.#finishRequests(requestsMs);

    this.#step = 'leave';
    let running = 'leave()';
    setTimeout(() => {
      this.#fail(`${running} has not finished in time, so the process exits; raise option leaveMs to wait longer`);
      process.exit();
    }, leaveMs + OVERTIME_MS);
    await Promise.all(this.#members.map((one) => this.#attempt(running, () => one.leave({ timeoutMs: leaveMs }))));
    running = 'beforeExit';
    for (const beforeExit of this.#beforeExit.keys()) await this.#attempt(running, beforeExit);
    process.exit();
  }

  async #finishRequests(timeoutMs: number): Promise<void> {
    // nginx repeats a POST whose connection was refused, but not one that got 503.
    this.#closesPorts = !this.#members.some(mayUseHttpPort);
    const inEach = (step: 'close' | 'closeIdle') => {
      if (!this.#closesPorts) return;
      for (const listener of this.#listeners.values()) void this.#attempt('closing the port', listener[step]);
    };
    const isBusy = () => this.#requests.size > 0 || [...this.#listeners.values()].some((one) => one.pending?.());
    inEach('close');
    const untilMs = performance.now() + timeoutMs;
    do await sleep(POLL_MS);
    while (isBusy() && performance.now() < untilMs);
    // The next request on a keep-alive connection would get 503.
    if (!isBusy()) return inEach('closeIdle');
    this.#members[0]?.logger.warn(
      `HTTP requests are still open after ${timeoutMs} ms, and can fail because the member leaves now; ` +
        'raise option requestsMs of withShutdown to wait longer',
    );
  }

  /** Runs a part of the shutdown. Its failure does not stop the other parts. */
  async #attempt(name: string, part: (() => unknown) | undefined): Promise<void> {
    try {
      await part?.();
    } catch (error) {
      this.#fail(`${name} failed during the shutdown: ${errorMessage(error)}`, { error });
    }
  }

  #fail(message: string, fields?: Record<string, unknown>): void {
    process.exitCode = 1;
    this.#members[0]?.logger.error(message, fields);
  }
}

/** Whether other members may connect through the application's port. They need it for the handover. */
function mayUseHttpPort({ address, self }: Cluster): boolean {
  return !self.via && /(^|\s)(ws|http)s?:\/\//.test(address);
}
