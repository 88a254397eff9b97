/**
 * A graceful leave. The hub gives its log to one other hub, and says `bye` to all when that one has
 * confirmed. So at any moment some hub that the others ask has the log, and a restart causes no gap.
 */
import type { HubEnvironment } from './context.js';
import type { Op } from './frames.js';
import type { Link } from './link.js';
import type { Bequest, Log } from './log.js';
import type { Peers } from './peers.js';

export class Handover {
  hasSaidBye = false;
  /** Set while this hub is leaving. */
  #done: (() => void) | undefined;
  /** The hub that was offered the log and has not responded. */
  #heir: Link | undefined;
  #isLogSafe = false;
  readonly #offered = new WeakSet<Link>();
  /** The links on which `bye` is not acknowledged yet. */
  readonly #unconfirmed = new Set<Link>();
  readonly #incoming = new Map<Link, { readonly ops: Bequest[number][]; isComplete: boolean }>();

  constructor(
    private readonly env: HubEnvironment,
    private readonly peers: Peers,
    private readonly log: Log,
  ) {}

  leave(done: () => void): void {
    this.#done = done;
    this.env.wake();
  }

  opened(link: Link): void {
    if (this.hasSaidBye) this.#sayBye(link);
  }

  closed(link: Link): void {
    this.#incoming.delete(link);
    if (this.#heir === link) this.#heir = undefined;
  }

  receive(link: Link, op: Op): void {
    if (op.op === 'tookOver' && this.#heir === link) {
      this.#heir = undefined;
      this.#isLogSafe = op.isAccepted;
    } else if (op.op === 'logEntry' || op.op === 'logFloor' || op.op === 'handOver') {
      const incoming = this.#incoming.get(link) ?? { ops: [], isComplete: false };
      this.#incoming.set(link, incoming);
      if (op.op === 'handOver') incoming.isComplete = true;
      else incoming.ops.push(op);
    }
  }

  run(): void {
    const isLeaving = this.#done !== undefined || this.hasSaidBye;
    for (const [link, { ops, isComplete }] of this.#incoming) {
      // Until this hub is active, some hubs may not know it, and would not ask it for the log.
      if (!isComplete || !(isLeaving || this.peers.isActive)) continue;
      this.#incoming.delete(link);
      let isAccepted = false;
      try {
        if (!isLeaving) this.log.inherit(ops, this.env.now());
        isAccepted = !isLeaving;
      } finally {
        this.peers.send(link, { op: 'tookOver', isAccepted });
      }
    }
    if (!this.#done || this.#heir) return;
    if (!this.hasSaidBye && !this.#offerLog()) {
      this.hasSaidBye = true;
      for (const link of this.peers.links.values()) this.#sayBye(link);
    }
    if (!this.hasSaidBye || this.#unconfirmed.size > 0) return;
    const done = this.#done;
    this.#done = undefined;
    done();
  }

  /** @returns false if that is not needed or not possible. */
  #offerLog(): boolean {
    this.#isLogSafe ||= !this.log.isUsed;
    if (this.#isLogSafe) return false;
    // In a rolling restart, the newest hub is the last to leave.
    const heir = [...this.peers.links.values()].filter((link) => !this.#offered.has(link)).at(-1);
    if (!heir) return false;
    this.#heir = heir;
    this.#offered.add(heir);
    for (const op of this.log.export(this.env.now())) this.peers.send(heir, op);
    this.peers.send(heir, { op: 'handOver' });
    return true;
  }

  #sayBye(link: Link): void {
    this.peers.send(link, { op: 'bye', isLogSafe: this.#isLogSafe, hasPublished: this.log.isUsed });
    this.#unconfirmed.add(link);
    link.whenProcessed(() => this.#unconfirmed.delete(link));
  }
}
