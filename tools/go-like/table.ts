/** A Go peer's member table and its choice of gossip targets, modelled on the library's node list and formulas. */
import type { MemberId } from '../../src/base/member-id.js';
import type { Random } from '../../src/protocol/random.js';
import type { GoMetadata, GoState, StateEntry } from './messages.js';

/** A peer's view of another member. */
export interface GoNode {
  id: MemberId;
  address: string;
  tags: readonly string[];
  state: GoState;
  stateTime: bigint;
  heardMs: number;
  metadata: GoMetadata;
  metadataTime: bigint;
}

/** The peer that owns the table: its clocks and callbacks. */
interface Owner {
  /** Monotonic milliseconds. */
  readonly nowMs: number;
  /** A new HLC time. */
  now(): bigint;
  stateChanged(node: GoNode, previous: GoState): void;
  metadataChanged(node: GoNode): void;
}

export class GoTable {
  readonly #nodes = new Map<MemberId, GoNode>();

  constructor(
    private readonly owner: Owner,
    private readonly random: Random,
  ) {}

  /** Forgets everybody. */
  clear(): void {
    this.#nodes.clear();
  }

  get(id: MemberId): GoNode | undefined {
    return this.#nodes.get(id);
  }

  add(id: MemberId, address: string, tags: readonly string[], state: GoState): GoNode {
    const [heardMs, stateTime] = [this.owner.nowMs, this.owner.now()];
    const node: GoNode = { id, address, tags, state, stateTime, heardMs, metadata: {}, metadataTime: 0n };
    this.#nodes.set(id, node);
    this.owner.stateChanged(node, 'unknown');
    return node;
  }

  setState(node: GoNode, state: GoState, time?: bigint): void {
    if (node.state === state) return;
    const previous = node.state;
    node.state = state;
    node.stateTime = time ?? this.owner.now();
    this.owner.stateChanged(node, previous);
  }

  updateMetadata(node: GoNode, own: { metadata: GoMetadata; metadataTime: bigint }): void {
    if (own.metadataTime <= node.metadataTime) return;
    node.metadata = own.metadata;
    node.metadataTime = own.metadataTime;
    this.owner.metadataChanged(node);
  }

  /** All nodes, including dead ones. */
  get nodes(): GoNode[] {
    return [...this.#nodes.values()];
  }

  in(...states: GoState[]): GoNode[] {
    return this.nodes.filter((node) => states.includes(node.state));
  }

  /** Time since its state changed. */
  ageMs(node: GoNode): number {
    return Number((this.owner.now() - node.stateTime) >> 10n) / 1000;
  }

  /** A random sample of the alive and suspect nodes. */
  some(size: number, without: readonly MemberId[], tag?: string): GoNode[] {
    const fit = this.in('alive', 'suspect').filter(
      ({ id, tags }) => !without.includes(id) && (tag === undefined || tags.includes(tag)),
    );
    return this.random.sample(fit, size);
  }

  // The library counts itself among the alive.

  get aliveCount(): number {
    return this.in('alive').length + 1;
  }

  get fanOut(): number {
    const total = this.in('alive', 'suspect').length + 1;
    return Math.min(total, Math.max(3, Math.min(Math.ceil(Math.log2(total)), 10)));
  }

  get maxTtl(): number {
    return Math.max(1, Math.min(Math.ceil(Math.log2(this.aliveCount)) + 2, 8));
  }

  get joinReplySize(): number {
    const total = this.aliveCount;
    return total <= 5 ? total : total <= 20 ? Math.ceil(total * 0.8) : total <= 100 ? 20 : 25;
  }

  /** A sample of the table, for a push/pull. */
  entries(self: readonly StateEntry[], without: MemberId): StateEntry[] {
    const all = [...self, ...this.in('alive', 'suspect', 'leaving', 'dead').filter(({ id }) => id !== without)];
    const size = Math.min(all.length, Math.max(3, Math.min(Math.ceil(Math.log2(all.length) * 0.8) + 2, 16)));
    return this.random.sample(all, size);
  }
}
