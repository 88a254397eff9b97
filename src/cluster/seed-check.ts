/**
 * Finds out whether a starting member is apart from its cluster by mistake. A seed with another key cannot reject a
 * join, because it cannot read it. It does respond to an admin request that it cannot read.
 */
import { isolate } from '../base/async-context.js';
import type { GossipError } from '../base/errors.js';
import type { HealthReasons } from '../base/health-reason.js';
import type { Core } from '../protocol/member.js';
import { pauseMsOf } from './seed-probe.js';
import type { Extension, SeedVerdict, Shell } from './shell.js';
import { isLoadingStores, isStarting } from './starting.js';

/** How long another key keeps a member unready. The wait ends, so that a rollout can replace the key. Source: guess. */
const OTHER_KEY_MS = 60_000;
/** A seed has stopped when this many checks in a row fail. Source: guess; three timeouts outlast a pause of 10 s. */
const MISSES_MAX = 3;

export class SeedCheck implements Extension, SeedVerdict {
  /** The seeds that had another key when this member started, each with its failed checks since the last response. */
  readonly #otherKeys = new Map<string, number>();
  readonly #checking = new Set<string>();
  readonly #core: Core;
  readonly #startMs: number;
  #cancel: (() => void) | undefined;
  #unreadyUntilMs: number | undefined;
  #hasLogged = false;
  #hasStore = false;
  #isAdmitted = false;

  /** @param hello - sends an admin request. It rejects with `ERR_KEY` if the keys differ. */
  constructor(
    private readonly shell: Shell,
    private readonly hello: (address: string, timeoutMs: number) => Promise<unknown>,
  ) {
    this.#core = shell.core as Core;
    this.#startMs = shell.options.clock.now();
    shell.closed.addEventListener('abort', () => this.#cancel?.());
  }

  /** A seed that had another key when this member started, still runs, and has not been joined since. */
  get otherKey(): string | undefined {
    return this.#otherKeys.keys().next().value;
  }

  /** Why a seed that has responded does not admit this member. A silent one may just not have started yet. */
  get refusal(): string | undefined {
    const { otherKey } = this;
    return this.shell.status.rejection ?? (otherKey && otherKeyText(otherKey));
  }

  /** A store has begun to load. Its member may have met others, but they may all have the wrong key. */
  storeOpened(): void {
    this.#hasStore = true;
    this.#schedule(Math.max(0, this.#startMs + this.#pauseMs - this.shell.options.clock.now()));
  }

  /** A store has found a replica with complete data, so this member is in the running cluster. */
  admitted(): void {
    this.#isAdmitted = true;
    this.#otherKeys.clear();
  }

  perform({ type }: { readonly type: string }): void {
    if (type === 'lookup' && this.#isSeeking) this.#schedule(this.#pauseMs);
  }

  notReady(): HealthReasons {
    const { seeds, contacts } = this.#core;
    const { otherKey, shell } = this;
    if (seeds.hasMet) return [];
    if (otherKey && shell.options.clock.now() < (this.#unreadyUntilMs ?? 0))
      return [{ kind: 'key', text: otherKeyText(otherKey) }];
    // Its own address has responded, but another seed may still turn out to reject it.
    const isWaiting = seeds.isFirstJoin && contacts.alone && shell.status.connection === 'connected';
    return isWaiting ? [{ kind: 'seed', text: 'waiting for the other seeds to respond' }] : [];
  }

  get #pauseMs(): number {
    return pauseMsOf(this.shell.options.timing.joinTimeoutMs);
  }

  /** A member is ready at once if no seed listens yet. It then stays ready, but still reports another key for a while. */
  get #isSeeking(): boolean {
    const { seeds } = this.#core;
    const isNew = this.shell.options.clock.now() < this.#startMs + OTHER_KEY_MS;
    return seeds.isStarting || (!seeds.hasMet && isNew && !this.#hasLogged);
  }

  /** The silent seeds that may have the data of a store that is still loading. */
  get #sources(): string[] {
    return !this.#isAdmitted && isLoadingStores(this.shell) ? this.#core.seeds.silent : [];
  }

  #schedule(delayMs: number): void {
    if (this.shell.closed.aborted || this.#isAdmitted || this.#core.seeds.named.length === 0) return;
    const checkAll = () => {
      this.#cancel = undefined;
      const joining = this.#isSeeking ? this.#core.seeds.joining : [];
      for (const address of [...this.#otherKeys.keys(), ...this.#sources, ...joining]) void this.#check(address);
      const mayLoad = this.#hasStore && (isStarting(this.shell) || isLoadingStores(this.shell));
      if (this.otherKey || mayLoad) this.#schedule(this.#pauseMs);
    };
    this.#cancel ??= isolate(() => this.shell.options.clock.schedule(delayMs, checkAll));
  }

  async #check(address: string): Promise<void> {
    if (this.#checking.has(address)) return;
    const { clock, timing } = this.shell.options;
    this.#checking.add(address);
    const error = await this.hello(address, timing.joinTimeoutMs).then(
      () => undefined,
      (failure: GossipError) => failure,
    );
    this.#checking.delete(address);
    if (this.shell.closed.aborted || this.#isAdmitted) return;
    const misses = this.#otherKeys.get(address);
    if (error?.code !== 'ERR_KEY') {
      if (misses === undefined) return;
      // After a change of keys, a seed responds before it is joined, and only the join brings its data.
      const isAwaited = error ? misses + 1 < MISSES_MAX : this.#core.seeds.silent.includes(address);
      if (isAwaited) this.#otherKeys.set(address, error ? misses + 1 : 0);
      else this.#otherKeys.delete(address);
      return;
    }
    if (misses !== undefined || this.#core.seeds.isStarting || this.#sources.includes(address)) {
      this.#otherKeys.set(address, 0);
      this.#unreadyUntilMs ??= clock.now() + OTHER_KEY_MS;
      this.#schedule(this.#pauseMs);
    } else if (!this.#isSeeking) return;
    if (!this.#hasLogged) this.shell.logger.error(otherKeyText(address));
    this.#hasLogged = true;
  }
}

function otherKeyText(address: string): string {
  return `the seed ${address} has another key than this member; give all members the same key and cipher`;
}
