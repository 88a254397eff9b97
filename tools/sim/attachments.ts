/** Records the gateways that each leaf has used, because the guarantees for leaves have exceptions around a switch. */
import type { Simulation } from '../../src/testing/index.js';

/** One connection of a leaf, as the leaf sees it. */
export interface Attachment {
  readonly gateway: number;
  /** The gateway's process. */
  readonly life: number;
  readonly fromMs: number;
  untilMs: number;
  /** The last look before its latest packet. A leaf notices a silent connection only seconds later. */
  receivedMs: number;
}

export class Attachments {
  /** By the leaf's process. */
  readonly #all = new Map<string, Attachment[]>();
  /** The packets that each leaf had received at the previous look. */
  readonly #looks = new Map<number, { packets: number; atMs: number }>();

  constructor(private readonly sim: Simulation) {}

  /** Call it when a member's own row has changed. */
  changed(member: number): void {
    const { sim } = this;
    const key = `${member} ${sim.at(member).life}`;
    const all = this.#all.get(key) ?? [];
    const gateway = sim.gatewayOf(member);
    const isNew = gateway !== undefined && sim.stats(member).attached !== all.length;
    const last = all.at(-1);
    if (last && (isNew || gateway === undefined)) last.untilMs = Math.min(last.untilMs, sim.nowMs);
    if (!isNew) return;
    const times = { fromMs: sim.nowMs, untilMs: Infinity, receivedMs: sim.nowMs };
    this.#all.set(key, [...all, { gateway, life: sim.at(gateway).life, ...times }]);
  }

  /** Notes whether the network still delivers to a leaf. Call it often. */
  look(member: number): void {
    const current = this.of(member).at(-1);
    if (current?.untilMs !== Infinity) return;
    const packets = this.sim.traffic(member).reliableIn;
    const before = this.#looks.get(member);
    if (before && before.packets !== packets) current.receivedMs = Math.max(current.fromMs, before.atMs);
    this.#looks.set(member, { packets, atMs: this.sim.nowMs });
  }

  /** The connections of a process, oldest first. A server has none. */
  of(member: number, life = this.sim.at(member).life): readonly Attachment[] {
    return this.#all.get(`${member} ${life}`) ?? [];
  }

  /** Whether a process has used more than one gateway process within a period. */
  hasSwitched(member: number, life: number, fromMs: number, untilMs: number): boolean {
    const used = this.of(member, life).filter((one) => one.untilMs >= fromMs && one.fromMs <= untilMs);
    return new Set(used.map((one) => `${one.gateway} ${one.life}`)).size > 1;
  }
}
