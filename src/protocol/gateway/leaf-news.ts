/**
 * Tells the leaves of a gateway what changes in the membership. Changes that come close together make one packet, which is encoded once
 * for all leaves that see the same. A slow leaf is told the latest state of each changed member, once, when it has caught up.
 */

import type { MemberId } from '../../base/member-id.js';
import type { News } from '../../wire/packet.js';
import { hash, type MemberRow, stateNews, toRecord } from '../membership/row.js';
import { fitting, newsBytes, statePackets } from '../packet-bytes.js';
import type { GatewayContext, Leaf } from './gateway-context.js';

/** Bytes and pieces of news in one packet to leaves. Source: guess, as state packets. */
const BATCH_BYTES_MAX = 64 * 1024;
const BATCH_MAX = 256;
/** Of a member's id, rounded up. */
const ID_BYTES = 17;
/** Above so many leaves, news is sent less often in proportion. Source: measured, 20 µs a leaf. */
const CROWD = 1000;

/** Members that changed, and whether more than their state did. */
type Changes = Map<MemberId, boolean>;

export class LeafNews {
  /** Changes that leaves have not been told yet. */
  #changed: Changes = new Map();
  /** When leaves were last told, and whether the timer for the next time runs. */
  #toldMs = Number.NEGATIVE_INFINITY;
  #armed = false;

  /** @param tooMuch - called with a slow leaf for which more changes wait than there can be members. */
  constructor(
    private readonly core: GatewayContext,
    private readonly batchMs: number,
    private readonly leaves: ReadonlyMap<number, Leaf>,
    private readonly tooMuch: (leaf: Leaf) => void,
  ) {}

  changed(id: MemberId, whole: boolean): void {
    if (this.leaves.size === 0) return;
    note(this.#changed, id, whole);
    this.arm();
  }

  /** Tells leaves at once after a quiet time, else once in a batch time, so that many changes or new leaves share one encoded packet. */
  arm(): void {
    if (this.#armed) return;
    this.#armed = true;
    const pauseMs = this.batchMs * Math.max(1, this.leaves.size / CROWD);
    this.core.schedule(this.#toldMs + pauseMs - this.core.nowMs, () => this.#tell());
  }

  /** Tells a leaf of a member before the leaf gets a message from it. Without this 2 % of what newcomers say first is lost (simulation). */
  introduce(id: MemberId, { behind, session, fresh }: Leaf): void {
    if (fresh || this.#changed.has(id)) this.#tell();
    const whole = behind?.get(id);
    if (whole === undefined || session === undefined) return;
    behind?.delete(id);
    this.#tellOf(new Map([[id, whole]]), [session]);
  }

  /** A leaf does not take what it is sent, or has caught up. */
  slow(leaf: Leaf, slow: boolean): void {
    const { behind, session, sees } = leaf;
    leaf.behind = slow ? (behind ?? new Map()) : undefined;
    if (behind && !slow && session !== undefined) this.#tellOf(behind, [session], sees);
  }

  /** Shows a leaf a member again that its application has forgotten: the member may be alive. */
  again({ sees, session }: Leaf, id: MemberId | undefined): void {
    const row = id !== undefined && (sees?.(id) ?? true) ? this.core.members.get(id) : undefined;
    if (row && session !== undefined) this.#showRows([row], false, [session]);
  }

  #tell(): void {
    this.#armed = false;
    this.#toldMs = this.core.nowMs;
    const changes = this.#changed;
    this.#changed = new Map();
    const all: number[] = [];
    const fresh: Leaf[] = [];
    for (const [session, leaf] of this.leaves) {
      const { behind, sees } = leaf;
      if (leaf.fresh) fresh.push(leaf);
      else if (behind) {
        for (const [id, whole] of changes) note(behind, id, whole);
        if (behind.size > this.core.limits.membersMax) this.tooMuch(leaf);
      } else if (sees) this.#tellOf(changes, [session], sees);
      else all.push(session);
    }
    if (all.length > 0) this.#tellOf(changes, all);
    this.#show(fresh);
  }

  /** Sends the table to new leaves. A leaf whose fingerprint is right gets an empty one: of 200 members, 0.5 KB in place of 9. */
  #show(fresh: readonly Leaf[]): void {
    const { members } = this.core;
    const current: number[] = [];
    const all: number[] = [];
    for (const leaf of fresh) {
      const { sees } = leaf;
      const session = leaf.session as number;
      const seen = sees && [...members.all()].filter(({ id }) => sees(id));
      if (seen) this.#showRows(seen, true, [session]);
      else if (this.#knowsAll(leaf)) current.push(session);
      else all.push(session);
      leaf.fresh = undefined;
    }
    this.#showRows([], false, current);
    this.#showRows(members.all(), true, all);
  }

  /** Whether a leaf knew all others as they are now. */
  #knowsAll({ id, fresh }: Leaf): boolean {
    const { members } = this.core;
    const row = members.get(id);
    if (!row || fresh?.[1] !== members.activeCount - 1) return false;
    return fresh[0] === (members.fingerprint ^ hash(row)) >>> 0;
  }

  /** @param whole - the leaf forgets all members that are not among the rows. */
  #showRows(rows: Iterable<MemberRow>, whole: boolean, sessions: readonly number[]): void {
    if (sessions.length === 0) return;
    for (const packet of statePackets(this.core, rows, whole)) {
      this.core.emit({ type: 'leaf-send', sessions, packet });
    }
  }

  #tellOf(changes: Changes, sessions: readonly number[], sees?: (id: MemberId) => boolean): void {
    const { core } = this;
    const from = core.self.id;
    const bytesMax = fitting(BATCH_BYTES_MAX, core.limits);
    const idsMax = Math.min(BATCH_MAX, Math.floor(bytesMax / ID_BYTES));
    const gone: MemberId[] = [];
    let news: News[] = [];
    let bytes = 0;
    const flush = () => {
      if (news.length > 0) core.emit({ type: 'leaf-send', sessions, packet: { type: 'news', from, news } });
      news = [];
      bytes = 0;
    };
    for (const [id, whole] of changes) {
      const row = core.members.get(id);
      // Only the id of a removed member is sent, to every leaf: any of them may have seen it earlier.
      if (!row) gone.push(id);
      if (!row || (sees && !sees(id))) continue;
      const piece: News = whole ? { kind: 'record', record: toRecord(row, true) } : stateNews(row, row.id);
      const more = newsBytes(piece);
      if (news.length >= BATCH_MAX || (bytes > 0 && bytes + more > bytesMax)) flush();
      news.push(piece);
      bytes += more;
    }
    flush();
    for (let at = 0; at < gone.length; at += idsMax) {
      const ids = gone.slice(at, at + idsMax);
      core.emit({ type: 'leaf-send', sessions, packet: { type: 'forgotten', from, ids } });
    }
  }
}

function note(changes: Changes, id: MemberId, whole: boolean): void {
  changes.set(id, whole || (changes.get(id) ?? false));
}
