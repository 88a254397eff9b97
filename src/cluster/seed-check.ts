/**
 * Finds out whether a starting member is apart from its cluster by mistake. Meeting other members proves nothing,
 * because they may share its wrong key, cluster name or codec. So until a replica with complete data has responded, a
 * member with a store asks each seed at which it knows no member, and waits while one refuses it.
 */
import { isolate } from '../base/async-context.js';
import type { HealthReasons } from '../base/health-reason.js';
import type { Core } from '../protocol/member.js';
import { type Hello, type Refusal, SeedProbe } from './seed-probe.js';
import type { Extension, Shell } from './shell.js';
import type { SeedVerdict } from './shell-parts.js';
import { isLoadingStores, isStarting } from './starting.js';

/** How long another key keeps a member unready. The wait ends, so that a rollout can replace the key. Source: guess. */
const OTHER_KEY_MS = 60_000;
/** A seed has stopped when this many checks in a row miss it. Source: guess; three timeouts outlast a pause of 10 s. */
const MISSES_MAX = 3;

export class SeedCheck implements Extension, SeedVerdict {
  /** The seeds that have refused this member since its start, and still run. */
  readonly #refusals = new Map<string, Refusal>();
  /** The checks in a row that have missed each seed. */
  readonly #misses = new Map<string, number>();
  /** The seeds at which nobody refuses this member. */
  readonly #cleared = new Set<string>();
  /** The checks in flight: of seeds that have responded, and of silent ones. */
  readonly #checking = new Set<string>();
  readonly #greeting = new Set<string>();
  readonly #core: Core;
  readonly #probe: SeedProbe;
  readonly #startMs: number;
  #cancel: (() => void) | undefined;
  #unreadyUntilMs: number | undefined;
  #hasLogged = false;
  /** A store that was opened at the start may still keep this member unready. */
  #mayLoad = false;
  #isAdmitted = false;

  constructor(
    private readonly shell: Shell,
    hello: Hello,
  ) {
    this.#core = shell.core as Core;
    this.#probe = new SeedProbe(shell, hello, () => this.#isOver);
    this.#startMs = shell.options.clock.now();
    shell.closed.addEventListener('abort', () => this.#cancel?.());
  }

  get isAsking(): boolean {
    return this.#unchecked.length > 0;
  }

  get mismatch(): string | undefined {
    const [refusal] = this.#refusals.values();
    return refusal?.text;
  }

  /** A silent seed is no refusal, because it may just not have started yet. */
  get refusal(): string | undefined {
    const { mismatch } = this;
    return this.shell.status.rejection ?? (mismatch && `${mismatch}; give all members the same settings`);
  }

  storeOpened(): void {
    this.#mayLoad ||= isStarting(this.shell) || isLoadingStores(this.shell);
    this.#checkUnchecked();
    this.#schedule(Math.max(0, this.#startMs + this.#probe.pauseMs - this.shell.options.clock.now()));
  }

  admitted(): void {
    this.#isAdmitted = true;
    this.#refusals.clear();
  }

  perform({ type }: { readonly type: string }): void {
    if (type === 'lookup' && (this.#isSeeking || this.#mayLoad)) this.#schedule(this.#probe.pauseMs);
    // Not in the middle of the core's effects.
    if (type === 'first-join-ended') void Promise.resolve().then(() => this.#checkUnchecked());
  }

  notReady(): HealthReasons {
    const { seeds, contacts } = this.#core;
    const { shell } = this;
    if (seeds.hasMet) return [];
    const otherKey = [...this.#refusals.values()].find(({ isKey }) => isKey);
    if (otherKey && shell.options.clock.now() < (this.#unreadyUntilMs ?? 0))
      return [{ kind: 'key', text: otherKeyText(otherKey) }];
    // Its own address has responded, but another seed may still turn out to reject it.
    const isWaiting = seeds.isFirstJoin && contacts.alone && shell.status.connection === 'connected';
    return isWaiting ? [{ kind: 'seed', text: 'waiting for the other seeds to respond' }] : [];
  }

  get #isOver(): boolean {
    return this.#isAdmitted || this.shell.closed.aborted;
  }

  /** A member is ready at once if no seed listens yet. It then stays ready, but still reports another key for a while. */
  get #isSeeking(): boolean {
    const { seeds } = this.#core;
    const isNew = this.shell.options.clock.now() < this.#startMs + OTHER_KEY_MS;
    return seeds.isStarting || (!seeds.hasMet && isNew && !this.#hasLogged);
  }

  /** The silent seeds that may have the data of a store that is still loading. */
  get #silent(): string[] {
    return !this.#isAdmitted && isLoadingStores(this.shell) ? this.#core.seeds.silent : [];
  }

  /** The seeds that have responded, and may still turn out to lead to a replica that refuses this member. */
  get #unchecked(): string[] {
    if (this.#isAdmitted || !this.#mayLoad) return [];
    const addresses = [...this.#core.seeds.strangers, ...this.#checking, ...this.#misses.keys()];
    return addresses.filter((address) => !this.#cleared.has(address) && !this.#refusals.has(address));
  }

  #checkUnchecked(): void {
    for (const address of this.#unchecked) void this.#check(address);
  }

  #schedule(delayMs: number): void {
    if (this.#isOver || this.#core.seeds.named.length === 0) return;
    const checkAll = () => {
      this.#cancel = undefined;
      this.#mayLoad &&= isStarting(this.shell) || isLoadingStores(this.shell);
      for (const address of [...this.#refusals.keys(), ...this.#unchecked]) void this.#check(address);
      const joining = this.#isSeeking ? this.#core.seeds.joining : [];
      for (const address of [...this.#silent, ...joining]) void this.#checkSilent(address);
      if (this.#refusals.size > 0 || this.#mayLoad) this.#schedule(this.#probe.pauseMs);
    };
    this.#cancel ??= isolate(() => this.shell.options.clock.schedule(delayMs, checkAll));
  }

  /** Asks a seed that has responded before. */
  async #check(address: string): Promise<void> {
    // Two checks of one address would close each other's connections.
    if (this.#checking.has(address) || this.#greeting.has(address)) return;
    this.#checking.add(address);
    const result = await isolate(() => this.#probe.sweep(address, this.#refusals.get(address)));
    this.#checking.delete(address);
    if (this.#isOver) return;
    const misses = (this.#misses.get(address) ?? 0) + 1;
    this.#misses.delete(address);
    // A load balancer may hide the refusing replica from one of the many checks of a long wait.
    const isDoubtful = result === 'failed' || this.#refusals.has(address);
    if (typeof result === 'object') this.#refused(address, result);
    else if (isDoubtful && misses < MISSES_MAX) this.#misses.set(address, misses);
    else {
      this.#refusals.delete(address);
      this.#cleared.add(address);
    }
  }

  async #checkSilent(address: string): Promise<void> {
    if (this.#checking.has(address) || this.#greeting.has(address)) return;
    this.#greeting.add(address);
    const result = await this.#probe.compareKeys(address, () => !this.#mayLoad || this.#unchecked.includes(address));
    this.#greeting.delete(address);
    if (this.#isOver || typeof result !== 'object') return;
    if (this.#core.seeds.isStarting || this.#silent.includes(address)) this.#refused(address, result);
    else if (this.#isSeeking) this.#log(result);
  }

  #refused(address: string, refusal: Refusal): void {
    this.#refusals.set(address, refusal);
    this.#schedule(this.#probe.pauseMs);
    if (!refusal.isKey) return;
    this.#unreadyUntilMs ??= this.shell.options.clock.now() + OTHER_KEY_MS;
    this.#log(refusal);
  }

  /** A rejected join has its own warning. */
  #log(otherKey: Refusal): void {
    if (!this.#hasLogged) this.shell.logger.error(otherKeyText(otherKey));
    this.#hasLogged = true;
  }
}

function otherKeyText({ text }: Refusal): string {
  return `${text}; give all members the same key and cipher`;
}
