/**
 * Asks whoever responds at a seed's address whether it refuses this member. The address may be a load balancer, so it
 * is asked on many connections. A seed with another key cannot reject a join, because it cannot read it. It does
 * respond to an admin request that it cannot read.
 */
import { sleep } from '../base/deadline.js';
import type { GossipError } from '../base/errors.js';
import type { Core } from '../protocol/member.js';
import type { Framer } from './framing/framer.js';
import type { Shell } from './shell.js';

/** Sends an admin request. It rejects with `ERR_KEY` if the keys differ. */
export type Hello = (address: string, timeoutMs: number) => Promise<unknown>;

/** Why a seed cannot be in one cluster with this member. */
export interface Refusal {
  readonly isKey: boolean;
  readonly text: string;
}

/** `passed`: nobody has refused. `failed`: a connection got no response. */
type Result = Refusal | 'passed' | 'failed';

/** The part of `joinTimeoutMs` after which a silent seed is checked. The rest is left for the check. */
const SILENT_SHARE = 0.3;
/** The longest such pause. Source: that of the default timeout, well within a store's wait for the seeds. */
const PAUSE_MS_MAX = 1500;
/**
 * Connections for each known member, and in all. Source: calculated; a random balancer then hides one old replica from
 * one of two new ones twice in a million times, and from one of ten twice in a thousand.
 */
const TRIES_PER_MEMBER = 16;
const TRIES_MAX = 64;
/** A balancer's request is lost when a retry of the seed closes its WebSocket, or a replica hangs. Source: guess. */
const TIMEOUTS_MAX = 3;
/** The longest pause between connections. It is random, or members could take turns at a round-robin balancer. */
const APART_MS = 20;
/** The rejections for a cluster name or codec, which have no code. One by `acceptVersion` is meant, and so is not here. */
const MISMATCH = /^(cluster ".*" does not accept members|incompatible codecs:|metadata cannot be decoded;)/s;

export class SeedProbe {
  readonly #core: Core;
  /** The addresses that have responded with our key, so that another key there belongs to one of several replicas. */
  readonly #balancers = new Set<string>();

  /** @param isOver - whether the result no longer matters. */
  constructor(
    private readonly shell: Shell,
    private readonly hello: Hello,
    private readonly isOver: () => boolean,
  ) {
    this.#core = shell.core as Core;
  }

  /** How long a join may take before the keys are compared. */
  get pauseMs(): number {
    return Math.min(this.shell.options.timing.joinTimeoutMs * SILENT_SHARE, PAUSE_MS_MAX);
  }

  /** Joins an address until somebody refuses. That also meets a replica whose keys have become right. */
  async sweep(address: string, last: Refusal | undefined): Promise<Result> {
    const keys = last?.isKey ? await this.compareKeys(address) : 'passed';
    if (keys !== 'passed') return keys;
    const { clock } = this.shell.options;
    let refusal: Refusal | undefined;
    for (let tries = 0; this.#goesOn(address, tries); tries++) {
      await this.#changeConnection(address);
      let hasResponded = false;
      const joined = this.#join(address).then((result) => {
        hasResponded = result !== 'failed';
        return result;
      });
      const quick = await sleep(clock, this.pauseMs, { work: joined, signals: [this.shell.closed] });
      if (quick === undefined || quick === 'failed') {
        const keys = await this.compareKeys(address, () => hasResponded);
        if (typeof keys === 'object') return keys;
      }
      const result = await joined;
      if (result === 'failed') return refusal ?? result;
      if (result === 'passed') this.#balancers.add(address);
      else refusal = result;
      // If it always stopped here, a round-robin balancer could lead it to the same misconfigured replica each time.
      if (refusal && this.#core.random.below(4) === 0) break;
    }
    return refusal ?? 'passed';
  }

  /** @param isEnough - ends it early, after at least one request. */
  async compareKeys(address: string, isEnough = () => false): Promise<Result> {
    const { clock, timing } = this.shell.options;
    let timeouts = 0;
    for (let tries = 1; !this.isOver(); tries++) {
      const untilMs = clock.now() + SILENT_SHARE * timing.joinTimeoutMs;
      const error = await this.hello(address, timing.joinTimeoutMs).then(
        () => undefined,
        (failure: GossipError) => failure,
      );
      if (error?.code === 'ERR_KEY')
        return { isKey: true, text: `the seed ${address} has another key than this member` };
      // A quick error says little: the steps of one request can reach different replicas.
      const isLate = error && clock.now() >= untilMs;
      if (isLate && ++timeouts >= (this.#balancers.has(address) ? TIMEOUTS_MAX : 1)) return 'failed';
      if (!error) this.#balancers.add(address);
      if (isEnough() || !this.#goesOn(address, tries)) break;
      await this.#changeConnection(address);
    }
    return 'passed';
  }

  #goesOn(address: string, tries: number): boolean {
    const { members, seeds } = this.#core;
    const most = Math.min(TRIES_MAX, TRIES_PER_MEMBER * (members.peerCount + 1));
    return tries < most && !this.isOver() && !seeds.isMemberAt(address);
  }

  async #changeConnection(address: string): Promise<void> {
    const { closed, framer, options } = this.shell;
    await sleep(options.clock, this.#core.random.unit() * APART_MS, { signals: [closed] });
    // Closing the connection would fail a join that uses it.
    if (!closed.aborted && !this.#core.contacts.isJoining(address))
      options.transport.disconnect?.((framer as Framer).part(address));
  }

  #join(address: string): Promise<Result> {
    return new Promise((resolve) => {
      // A member that is starting has no data, and may be the misconfigured one.
      const done = (error?: GossipError, _who?: string, isStarting?: boolean) => {
        if (error && error.code !== 'ERR_JOIN_REJECTED') resolve('failed');
        else if (!error || isStarting || !MISMATCH.test(error.message)) resolve('passed');
        else resolve({ isKey: false, text: `the seed ${address} rejected this member: ${error.message}` });
      };
      this.#core.schedule(0, () => this.#core.contacts.contact(address, done, true));
      this.shell.input({ type: 'tick' });
    });
  }
}
