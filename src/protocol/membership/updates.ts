/**
 * Gossips membership updates ("news"): a member's record, its state, or a metadata delta. Updates are piggybacked on
 * pings and acks, and sent to a few random members every gossip interval. Each is sent O(log n) times, and a receiver
 * that learns something from it queues it in turn.
 * @source SWIM §4.1 (piggyback, λ log n), §4.1 last paragraph (least sent first); memberlist's gossip interval.
 */

import { rowsMax } from '../../base/limits.js';
import type { MemberId } from '../../base/member-id.js';
import { lowerBound } from '../../base/sorted.js';
import type { MemberUpdate, MetadataChange } from '../../wire/packet.js';
import type { Context } from '../context.js';
import { log } from '../log.js';
import { fitting, recordBytes, STATE_BYTES, UPDATE_METADATA_BYTES_MAX, updateBytes } from '../packet-bytes.js';
import { type MemberRow, stateUpdate, toRecord } from './row.js';

/** A larger metadata delta is not gossiped; receivers pull the record. Source: what fits in a datagram. */
const CHANGE_BYTES_MAX = 1000;
/**
 * With more updates queued, as after a gateway died with all its leaves, gossip uses much larger packets over a
 * connection. Otherwise suspicions would expire before their refutations arrive. Source: simulation; 200 leaves of a
 * dead gateway are suspected 748 times, not 1,225.
 */
const STORM = 64;
/** The fewest additions between two compactions. Source: guess, about a megabyte. */
const COMPACT_AFTER = 1024;

interface UpdateContext extends Context {
  readonly neighbours: { all(): Iterable<{ readonly id: MemberId }> };
  readonly sync: { afterUpdates(): void };
}

interface Waiting {
  /** The kind of update and the member's id. A newer update replaces an older one with the same key. */
  readonly key: string;
  readonly update: MemberUpdate;
  readonly bytes: number;
  /** The position in insertion order: higher is newer. */
  readonly age: number;
  sent: number;
}

export class UpdateQueue {
  readonly #waiting = new Map<string, Waiting>();
  /**
   * The same updates, grouped by transmit count, newest last. Replaced ones stay until they are reached or compacted.
   */
  #bySent: Waiting[][] = [];
  #added = 0;
  /** The value of `#added` that triggers the next compaction. */
  #compactAt = COMPACT_AFTER;
  #armed = false;
  #gossipedMs = Number.NEGATIVE_INFINITY;
  #pauseMs = 0;

  constructor(private readonly context: UpdateContext) {}

  get size(): number {
    return this.#waiting.size;
  }

  addRecord(row: MemberRow): void {
    this.#waiting.delete(`c${row.id}`);
    this.#add('r', row.id, { kind: 'record', record: toRecord(row, row.metadataBytes <= UPDATE_METADATA_BYTES_MAX) });
  }

  /**
   * Queues only the changed keys, if that is smaller. Source: simulation; one key of 30 KB of metadata costs each of 20
   * members 0.1 KB, not 31.
   */
  addChange(row: MemberRow, change: MetadataChange): void {
    const waits = this.#waiting.get(`c${row.id}`)?.update;
    let { from, set, deleted } = change;
    if (waits?.kind === 'change' && waits.version === from) {
      // Combine the two deltas. A member that already has the first can still apply the result.
      from = waits.from;
      deleted = [...new Set([...waits.deleted.filter((key) => !Object.hasOwn(set, key)), ...deleted])];
      set = Object.fromEntries(Object.entries({ ...waits.set, ...set }).filter(([key]) => !deleted.includes(key)));
    }
    const updates = { ...change, from, set, deleted };
    const bytes = updateBytes(updates);
    const full = row.metadataBytes <= UPDATE_METADATA_BYTES_MAX && bytes >= recordBytes(toRecord(row, true));
    // The packet's string fields cannot carry every key that a codec can.
    const isPlainKey = (key: string) =>
      key.length * 3 <= this.context.limits.stringBytesMax && !/^\ufeff|\p{Surrogate}/u.test(key);
    if (full || !deleted.every(isPlainKey) || bytes > CHANGE_BYTES_MAX || this.#waiting.has(`r${row.id}`))
      this.addRecord(row);
    else this.#add('c', row.id, updates);
  }

  /** Queues a member's state after it changed, or after another member confirmed a suspicion. */
  addState(row: MemberRow, by: MemberId): void {
    // A state update alone would revive a restarted member with its former metadata. A record has the version too.
    const { metadataBytes, version } = row;
    const isNewProcess = metadataBytes > 0 && version >= row.incarnation;
    const needsVersion = isNewProcess || version === 0n || metadataBytes > UPDATE_METADATA_BYTES_MAX;
    if (row.state === 'alive' && row.dialect === 'native' && needsVersion) {
      this.#waiting.delete(`s${row.id}`);
      this.addRecord(row);
    } else this.#add('s', row.id, stateUpdate(row, by));
  }

  /**
   * Drops our queued accusations, as our own link may be at fault. Source: simulation; they made 233 of 1,000 declare a
   * healthy member dead.
   */
  retract(): void {
    const { members, self } = this.context;
    for (const [key, { update }] of this.#waiting) {
      if (update.kind !== 'state' || update.state === 'alive' || update.by !== self.id || update.id === self.id)
        continue;
      const row = members.get(update.id);
      if (row?.dialect === 'native' && !row.via) this.#waiting.delete(key);
    }
  }

  /** Drops all updates, when the other members already have them or there is nobody to send to. */
  clear(): void {
    this.#waiting.clear();
    this.#bySent = [];
  }

  #add(kind: 'r' | 's' | 'c', id: MemberId, update: MemberUpdate): void {
    const key = kind + id;
    this.#waiting.delete(key);
    this.#put({ key, update, sent: 0, bytes: updateBytes(update), age: this.#added++ });
    if (this.#added >= this.#compactAt) this.#compact();
    this.#arm();
  }

  /**
   * Removes replaced updates, which `take` never reaches while newer ones fill each packet. When members come and go
   * faster than updates are sent, it also removes those about forgotten members.
   */
  #compact(): void {
    const { limits, members } = this.context;
    // A member has up to three updates: record, state and change.
    if (this.size > 3 * rowsMax(limits)) {
      for (const key of this.#waiting.keys()) if (!members.get(key.slice(1))) this.#waiting.delete(key);
    }
    this.#bySent = this.#bySent.map((pieces) => pieces.filter((item) => this.#waiting.get(item.key) === item));
    this.#compactAt = this.#added + Math.max(COMPACT_AFTER, this.size);
  }

  #put(item: Waiting): void {
    this.#waiting.set(item.key, item);
    this.#bySent[item.sent] ??= [];
    const pieces = this.#bySent[item.sent] as Waiting[];
    const at = lowerBound(pieces, ({ age }) => age < item.age);
    pieces.splice(at, 0, item);
  }

  /**
   * Picks the updates for one packet: least sent first, then newest first. A receiver that is not alive gets its own
   * state before anything else, so that it can refute it (Lifeguard's buddy system).
   * @param large - the packet may exceed a datagram and go over a connection: for one oversized update, or during a
   *   storm.
   */
  take(receiver?: MemberRow, large = false): MemberUpdate[] {
    /** The space for updates in one datagram, after the rest of the packet, the cipher and the IP and UDP headers. */
    const UPDATES_BYTES_MAX = 1100;
    const STORM_BYTES_MAX = 32 * 1024;
    const PIECES_MAX = 256;
    /** The packet counts as full after this many updates were skipped. Source: guess. */
    const PASSED_MAX = 16;
    const out: MemberUpdate[] = [];
    let room = large && this.size > STORM ? fitting(STORM_BYTES_MAX, this.context.limits) : UPDATES_BYTES_MAX;
    if (receiver && receiver.state !== 'alive') {
      out.push(stateUpdate(receiver, this.context.self.id));
      room -= STATE_BYTES;
    }
    if (this.size === 0) return out;
    const limit = this.context.timing.retransmitMult * Math.ceil(log(this.context.members.peerCount + 2));
    const onlyReceiver = this.context.members.natives().length <= 1;
    const taken: Waiting[] = [];
    let passed = 0;
    for (const pieces of this.#bySent) {
      const kept: Waiting[] = [];
      while (pieces.length > 0 && out.length < PIECES_MAX && passed < PASSED_MAX && room >= STATE_BYTES) {
        const item = pieces.pop() as Waiting;
        // A newer update has replaced it.
        if (this.#waiting.get(item.key) !== item) continue;
        const { update } = item;
        const itself = (update.kind === 'record' ? update.record.id : update.id) === receiver?.id;
        // Skip updates about the receiver: with few members alive, they would use up transmits that the others need. If
        // the receiver is the only peer, count the update as sent, or it would stay queued forever.
        if (itself ? !onlyReceiver : item.bytes > room && !(large && out.length === 0)) {
          kept.push(item);
          passed++;
          continue;
        }
        taken.push(item);
        if (itself) continue;
        room -= item.bytes;
        out.push(update);
      }
      pieces.push(...kept.reverse());
    }
    for (const item of taken) {
      item.sent++;
      if (item.sent < limit) this.#put(item);
      else this.#waiting.delete(item.key);
    }
    // Empty arrays keep their capacity, so release them.
    if (this.size === 0) this.#bySent = [];
    return out;
  }

  /**
   * Schedules the next gossip round, early after an idle period. Source: simulation; 20 members learn of a death 0.5 s
   * sooner.
   */
  #arm(): void {
    /** Long enough to batch related updates. Source: guess, far below what a person notices. */
    const FIRST_PAUSE_MS = 5;
    /**
     * The delay grows by this factor each round, up to the gossip interval. Source: simulation; 30 members are updated
     * in 0.1 s.
     */
    const LONGER = 4;
    if (this.#armed) return;
    this.#armed = true;
    const { gossipIntervalMs } = this.context.timing;
    const sinceMs = this.context.nowMs - this.#gossipedMs;
    this.#pauseMs = sinceMs < gossipIntervalMs ? Math.min(gossipIntervalMs, this.#pauseMs * LONGER) : FIRST_PAUSE_MS;
    this.context.schedule(this.context.random.jitter(Math.max(FIRST_PAUSE_MS, this.#pauseMs - sinceMs), 0.2), () => {
      this.#armed = false;
      this.#gossipedMs = this.context.nowMs;
      this.#gossip();
      if (this.size > 0) this.#arm();
      // Gossip misses more members when the queue is long. Source: simulation; 2,000 that start at once converge after
      // 2 s, not 8.
      if (this.size === 0 || this.size > STORM) this.context.sync.afterUpdates();
    });
  }

  #gossip(): void {
    const receivers = this.context.random.sample(this.context.members.natives(), this.context.timing.gossipFanOut);
    if (receivers.length === 0) this.clear();
    for (const row of receivers) {
      const updates = this.take(row, true);
      if (updates.length > 0)
        this.context.send(row, { type: 'news', from: this.context.self.id, news: updates }, false);
    }
  }

  /** Sends our leave message immediately, because there will be no next gossip round. */
  announceLeave(): void {
    /**
     * Members notified by datagram, besides our neighbours. Source: simulation; 14 of 29 probe us when our connections
     * close, not 23.
     */
    const LEAVE_RECIPIENTS = 24;
    const { members, neighbours, random, self } = this.context;
    const packet = { type: 'news', from: self.id, news: [stateUpdate(self, self.id)] } as const;
    const near = [...neighbours.all()].flatMap(({ id }) => members.get(id) ?? []);
    this.context.send(near, packet, true);
    this.context.send(
      random.sample(members.natives(), LEAVE_RECIPIENTS, (row) => !near.includes(row)),
      packet,
      false,
    );
  }
}
