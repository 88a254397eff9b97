/** Broadcasts arrive once and in order, or the receiver emits `gap`. */
import { defineMessage } from '../../../../src/index.js';
import type { Application, Member, Workload } from '../application.js';
import { Ledger, type Numbered } from './ledger.js';

const update = defineMessage<Numbered>('update');

export class Broadcasts implements Workload {
  readonly expose = [{ message: update, broadcast: true }];
  readonly #ledger: Ledger;
  readonly #accepted: { from: Member; n: number; atMs: number; tooNew: Member[] }[] = [];
  readonly #gaps: { at: Member; of: Member | undefined; atMs: number }[] = [];
  /** Leaves that have switched gateways. The broadcasts that they send may be reordered. */
  readonly #moved = new Set<string>();
  readonly #next = new Map<Member, number>();

  constructor(private readonly app: Application) {
    this.#ledger = new Ledger(app, 'broadcast');
  }

  async broadcast(from: Member, bytes = 0): Promise<void> {
    const [n, atMs] = [this.#next.get(from) ?? 0, from.nowMs];
    this.#next.set(from, n + 1);
    // For a member whose clock is ahead, broadcasts count as sent before its join until the sender knows it.
    const clock = this.app.memberOf(from.cluster.self.via) ?? from;
    const isKnown = ({ cluster }: Member) => from.cluster.members().some(({ id }) => id === cluster?.id);
    const tooNew = this.app.servers.filter(
      (to) => to.skewMs > clock.skewMs && to.joinedMs > atMs - 1000 && !isKnown(to),
    );
    await from.cluster.broadcast(update, { from: from.name, n, padding: new Uint8Array(bytes) });
    this.#accepted.push({ from, n, atMs, tooNew });
  }

  /** How many broadcasts of a sender have arrived. */
  received(from: Member, to: Member): number {
    return this.#ledger.flow(from.name, to).received.size;
  }

  member(member: Member): void {
    const { cluster, name } = member;
    if (this.app.leaves.includes(member)) {
      let gateway: string | undefined;
      cluster.on('change', () => {
        gateway ??= cluster.self.via;
        if (cluster.self.via !== gateway) this.#moved.add(name);
      });
    }
    cluster.on('gap', (gap) =>
      this.#gaps.push({ at: member, of: this.app.memberOf(gap.member?.id), atMs: member.nowMs }),
    );
    cluster.on(update, ({ data }) => {
      this.#ledger.receive(data, member, !this.#moved.has(data.from));
    });
    member.repeat('broadcast', 1000, () => this.broadcast(member));
  }

  verify(): void {
    const running = this.app.members.filter(({ isRunning }) => isRunning);
    for (const { from, n, atMs, tooNew } of this.#accepted) {
      const has = (member: Member) => member === from || this.#ledger.flow(from.name, member).received.has(n);
      // Nobody can know of a broadcast if all who had it have exited.
      if (atMs < from.joinedMs || !running.some(has) || this.#ledger.exitedWith({ from: from.name, n })) continue;
      for (const to of running) {
        // Leaves do not see each other.
        const isHidden = this.app.leaves.includes(from) && this.app.leaves.includes(to);
        if (has(to) || isHidden || atMs < to.joinedMs || tooNew.includes(to)) continue;
        if (!this.#gaps.some((gap) => gap.at === to && (gap.of ?? from) === from && gap.atMs >= atMs))
          this.app.fail(
            `${to.name} missed broadcast ${n} of ${from.name}, sent at ${Math.round(atMs)} ms, without a gap`,
          );
      }
    }
  }
}
