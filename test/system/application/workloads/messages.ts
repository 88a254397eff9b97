/** Direct messages arrive once and in order, or the sender reports them as lost. */
import { defineMessage } from '../../../../src/index.js';
import type { Application, Member, Workload } from '../application.js';
import { Ledger, type Numbered } from './ledger.js';

const note = defineMessage<Numbered & { atMs: number; via: string }>('note');
/** How long a leaf's new gateway holds back newer messages for those that the former gateway has. */
const HOLD_MS = 500;

export class Messages implements Workload {
  readonly expose = [{ message: note, direct: true }];
  readonly #ledger: Ledger;
  readonly #pairs = new Map<string, { from: Member; to: Member; next: number; accepted: number[]; lost: number }>();
  /** Leaves that have reported missed messages. */
  readonly #missed = new Set<Member>();
  /** The gateways that each leaf has used. */
  readonly #gateways = new Map<Member, Set<string>>();

  constructor(private readonly app: Application) {
    this.#ledger = new Ledger(app, 'message');
  }

  #pair(from: Member, to: Member) {
    const key = `${from.name} ${to.name}`;
    const pair = this.#pairs.get(key) ?? { from, to, next: 0, accepted: [], lost: 0 };
    this.#pairs.set(key, pair);
    return pair;
  }

  async send(from: Member, to: Member, bytes = 0): Promise<void> {
    const pair = this.#pair(from, to);
    const n = pair.next++;
    await from.cluster.send(to.cluster.id, note, {
      from: from.name,
      n,
      atMs: from.nowMs,
      via: from.cluster.member(to.cluster.id)?.via ?? '',
      padding: new Uint8Array(bytes),
    });
    pair.accepted.push(n);
  }

  /** How many of the accepted messages have not arrived. */
  missing(from: Member, to: Member): number {
    return this.#ledger.flow(from.name, to).missing(this.#pair(from, to).accepted).length;
  }

  member(member: Member): void {
    const { cluster } = member;
    const gateways = new Set<string>();
    this.#gateways.set(member, gateways);
    cluster.on('change', () => cluster.self.via && gateways.add(cluster.self.via));
    cluster.on('lost', ({ id, messages }) => {
      const to = this.app.memberOf(id);
      if (to) this.#pair(member, to).lost += messages;
    });
    cluster.on('resumed', ({ awayMs, missedMs }) => {
      const gateway = this.app.memberOf(cluster.self.via)?.name;
      this.app.log(`${member.name}: resumed at ${gateway} after ${Math.round(awayMs)} ms, missed ${missedMs} ms`);
      if (missedMs > 0) this.#missed.add(member);
    });
    member.whenHandlersAreDue(() =>
      cluster.on(note, ({ data, from }) => {
        // A message that was reported as lost can still arrive out of order.
        const sender = this.app.memberOf(from.id) as Member;
        const hasSwitched = [sender, member].some((one) => (this.#gateways.get(one)?.size ?? 0) > 1);
        const isDetour = data.via !== (cluster.self.via ?? '');
        const mayBeOvertaken = hasSwitched && (isDetour || member.nowMs - data.atMs > HOLD_MS);
        this.#ledger.receive(data, member, this.#pair(sender, member).lost === 0 && !mayBeOvertaken);
      }),
    );
    member.repeat('send', 1000, () => member.callEach(member.peers(), (to) => this.send(member, to)));
  }

  verify(): void {
    if (this.app.servers.length > 1) this.app.expectShortPath();
    for (const { from, to, lost } of this.#pairs.values()) {
      const isLeaf = (member: Member) => this.app.leaves.includes(member);
      // A crashed sender reports nothing, and a leaf's send() is not confirmed by the receiver.
      if (from.hasCrashed || this.#missed.has(to) || ((isLeaf(from) || isLeaf(to)) && !to.isRunning)) continue;
      const missing = this.missing(from, to);
      if (missing > lost)
        this.app.fail(`${missing} messages from ${from.name} to ${to.name} are missing, and ${lost} were reported`);
    }
  }
}
