/**
 * Carries a ban (`channels.revoke`, `gateway.disconnect`) to every live server, or rejects. Each server
 * responds with the servers that it knows, so the ban also reaches those that this member has yet to meet.
 * A server that has missed bans gets them when it is reachable again. Access may have been granted again by then,
 * so such a ban is marked as `late`: it ends the access with a temporary failure, and the application decides again.
 */
import { sleep } from '../base/deadline.js';
import { GossipError } from '../base/errors.js';
import { isMemberId, type MemberId } from '../base/member-id.js';
import type { RequestType } from '../messages/message.js';
import { isActive, isNativeServer } from '../protocol/membership/row.js';
import type { Cluster } from './cluster.js';
import type { Member } from './events.js';

/** How long a server has to confirm, and the pause before it gets the missed bans again. */
export const CONFIRM_MS = 2000;
/** How often the member table is searched for a server that another one has named. */
const LOOK_MS = 50;
/** A server that appears within this time after a ban may have had users before it. Source: several seed retries. */
const RECENT_MS = 30_000;
/** Bans kept for the servers that miss them. Source: guess; a few megabytes. */
const BANS_MAX = 10_000;
/** Servers whose return is awaited. Source: guess; many restarts of tens of servers. */
const BEHIND_MAX = 1024;
/** Missed bans in flight to one server. */
const BATCH = 32;

/** Marks a ban that a server has missed. */
export interface Late {
  readonly late?: boolean;
}

/** One kind of ban. */
export interface BanKind<Ban extends object> {
  /** Its name in errors. */
  readonly name: string;
  /** Its handler responds with {@link enforcers}. */
  readonly request: RequestType<Ban & Late, unknown>;
  /** The other servers that enforce these bans, or may. The rest also get each ban, but need not confirm it. */
  enforcers(): MemberId[];
}

export class Bans<Ban extends object> {
  /** Oldest first. Bans are numbered from 0, and `#count` is the number of the next one. */
  readonly #log: { readonly ban: Ban; readonly atMs: number }[] = [];
  #count = 0;
  /** The servers that are dead or have missed a ban, each with the number of the first one that it needs. */
  readonly #behind = new Map<MemberId, number>();
  /** The servers that are getting their missed bans. */
  readonly #repeating = new Set<MemberId>();
  readonly #closing = new AbortController();
  readonly #stops: (() => void)[];

  constructor(
    private readonly cluster: Cluster,
    private readonly kind: BanKind<Ban>,
  ) {
    const changed = ({ member }: { member: Member }) => {
      if (!member.via && member.state === 'dead' && member.id !== cluster.id) this.#missed(member.id, this.#count);
    };
    this.#stops = [cluster.on('state', changed), cluster.on('joined', ({ member }) => this.#joined(member))];
    for (const member of cluster.members({ state: 'dead' })) changed({ member });
  }

  /** Sends a ban that this member has applied. @throws GossipError `ERR_UNREACHABLE` */
  async send(ban: Ban): Promise<void> {
    const { cluster, kind } = this;
    const { server, core, options, status } = cluster.shell;
    if (server?.firstJoin.isRunning) await server.firstJoin.defer(null, () => {});
    const number = this.#count++;
    if (this.#log.push({ ban, atMs: options.clock.now() }) > BANS_MAX) this.#log.shift();
    if (status.connection === 'connecting')
      throw new GossipError('ERR_UNREACHABLE', `the ${kind.name} reached no other server: no seed has responded yet`);
    const requested = new Set([cluster.id]);
    const enforcers = new Set<MemberId>();
    const failures = new Map<MemberId, string>();
    const request = async (id: MemberId) => {
      requested.add(id);
      try {
        for (const other of await this.#deliver(id, ban)) enforcers.add(other);
      } catch (error) {
        const { code, message } = error as GossipError;
        failures.set(id, `${id} at ${cluster.member(id)?.address ?? 'an unknown address'} (${code ?? message})`);
        this.#missed(id, number);
      }
    };
    // Each round may reveal more servers.
    for (;;) {
      for (const id of kind.enforcers()) enforcers.add(id);
      const ids = new Set(enforcers);
      for (const row of core.members.all()) if (isNativeServer(row) && isActive(row)) ids.add(row.id);
      const round = [...ids].filter((id) => !requested.has(id));
      if (round.length === 0) break;
      await Promise.all(round.map(request));
    }
    const unconfirmed = [...enforcers].flatMap((id) => failures.get(id) ?? []).join(', ');
    if (unconfirmed)
      throw new GossipError('ERR_UNREACHABLE', `these servers did not confirm the ${kind.name}: ${unconfirmed}`);
  }

  close(): void {
    this.#closing.abort();
    for (const stop of this.#stops.splice(0)) stop();
  }

  /** Skips a server that is dead, is leaving or does not enforce bans. @returns the enforcers that it knows. */
  async #deliver(id: MemberId, ban: Ban & Late): Promise<MemberId[]> {
    const { cluster, kind } = this;
    const { members } = cluster.shell.core;
    for (let ms = 0; !members.get(id) && ms < CONFIRM_MS; ms += LOOK_MS) await this.#sleep(LOOK_MS);
    const row = members.get(id);
    if (!row) throw new Error('only other servers know it');
    if (!isActive(row)) return [];
    try {
      const response = await cluster.request(id, kind.request, ban, { timeoutMs: CONFIRM_MS });
      return Array.isArray(response) ? response.filter((one) => typeof one === 'string' && isMemberId(one)) : [];
    } catch (error) {
      if ((error as GossipError).code === 'ERR_NO_HANDLER' || members.get(id)?.state === 'leaving') return [];
      throw error;
    }
  }

  #joined({ id, via }: Member): void {
    if (via) return;
    const sinceMs = this.cluster.shell.options.clock.now() - RECENT_MS;
    const recent = this.#log.filter(({ atMs }) => atMs > sinceMs).length;
    this.#missed(id, this.#behind.get(id) ?? this.#count - recent, 0);
  }

  /** Notes that a server needs the bans from `number` on. */
  #missed(id: MemberId, number: number, delayMs = CONFIRM_MS): void {
    const behind = this.#behind;
    behind.set(id, Math.min(number, behind.get(id) ?? number));
    const [oldest] = behind.keys();
    if (oldest && behind.size > BEHIND_MAX) behind.delete(oldest);
    if (!this.#repeating.has(id)) void this.#repeat(id, delayMs);
  }

  /** Sends a server its missed bans, for as long as it is alive or suspect. */
  async #repeat(id: MemberId, delayMs: number): Promise<void> {
    const { core, closed } = this.cluster.shell;
    const isReachable = () => {
      const row = core.members.get(id);
      return row?.dialect === 'native' && isActive(row) && !this.#closing.signal.aborted && !closed.aborted;
    };
    this.#repeating.add(id);
    if (delayMs > 0 && isReachable()) await this.#sleep(delayMs);
    for (let from = this.#behind.get(id); from !== undefined && isReachable(); from = this.#behind.get(id)) {
      const first = this.#count - this.#log.length;
      const start = Math.max(from, first);
      const batch = this.#log.slice(start - first, start - first + BATCH);
      // A failure meanwhile, here or in `send`, lowers the number again.
      if (start + batch.length < this.#count) this.#behind.set(id, start + batch.length);
      else this.#behind.delete(id);
      try {
        await Promise.all(batch.map(({ ban }) => this.#deliver(id, { ...ban, late: true })));
      } catch {
        this.#missed(id, start);
        await this.#sleep(CONFIRM_MS);
      }
    }
    this.#repeating.delete(id);
  }

  #sleep(ms: number): Promise<unknown> {
    const { options, closed } = this.cluster.shell;
    return sleep(options.clock, ms, { signals: [this.#closing.signal, closed] });
  }
}
