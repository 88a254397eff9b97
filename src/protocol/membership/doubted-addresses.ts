/**
 * The addresses that are in doubt (see `doubts.ts`) although we never met a server there: it may be cut off from its
 * start. A doubt begins when a seed newly lists an address without an active member. We then join it every 30 s.
 *
 * The address of a deleted pod is silent too, and DNS lists it for a while. So a join without a response is *evidence*
 * only if no row of this table applies:
 *
 * | the silence is no evidence | for | because |
 * |---|---|---|
 * | after a refusal | 1 minute | a pod that never listened has been deleted |
 * | after the seed has dropped the address while it was not silent | 1 minute | an older cache lists it again |
 * | after our own start, while a server that is 5 s older is alive | 1 minute | that one has seen the earlier lookups |
 * | after a member has departed from the address | 5 minutes | a cache still lists that member |
 *
 * | the doubt ends when | with evidence, a loss is reported |
 * |---|---|
 * | the seed drops the address | yes |
 * | a member responds there | if it started after a minute of silence; a host boots within that |
 * | it refuses after a minute of silence, and there is evidence | yes |
 */
import { isRefused } from '../../base/errors.js';
import { sharesPart } from '../addresses.js';
import type { Contacts } from './contacts.js';
import { checkDropped, DIAL_MS, type Doubt, type DoubtContext, incarnationMs, START_SKEW_MS } from './doubt.js';
import { isActive, type MemberRow } from './row.js';

/** A booting host is silent, then refuses, and then has a member. For this long that is no end. Source: guess. */
const BOOT_MS = 2 * DIAL_MS;
/** For this long a DNS cache may list a deleted pod. Source: twice the TTL of Kubernetes. */
const CACHED_MS = 60_000;
/** For this long a seed may still list a member that has departed. Source: guess, above the TTL of DNS records. */
const STALE_MS = 300_000;
const NEVER = Number.NEGATIVE_INFINITY;

export interface AddressesContext extends DoubtContext {
  readonly contacts: Pick<Contacts, 'contact'>;
}

interface AddressDoubt extends Doubt {
  refusedMs?: number;
  hasEvidence?: true;
}

export class DoubtedAddresses {
  /** `limits.seedAddressesMax` bounds each lookup, and a doubt ends soon after the lookups omit its address. */
  readonly #open = new Map<string, AddressDoubt>();
  /** When the seeds dropped addresses that were not silent. Those of the last minute are kept. */
  readonly #droppedMs = new Map<string, number>();

  constructor(
    private readonly context: AddressesContext,
    private readonly report: (address: string) => void,
  ) {}

  /** Whether a member is at an address, or was recently. */
  isKnown(address: string): boolean {
    return this.context.nowMs < this.#knownUntilMs(address);
  }

  refused(address: string): void {
    const { nowMs } = this.context;
    for (const doubt of this.#at(address)) {
      doubt.refusedMs = nowMs;
      if (doubt.hasEvidence && isAfterBoot(doubt, nowMs)) this.#end(doubt, true);
    }
  }

  /** A server is alive. */
  responded(row: MemberRow): void {
    for (const doubt of this.#at(row.address)) this.#end(doubt, isAfterBoot(doubt, incarnationMs(this.context, row)));
  }

  /** The end of an unknown server is being reported, so the doubt at its address needs no report of its own. */
  reported(address: string): void {
    for (const doubt of this.#at(address)) this.#end(doubt, false);
  }

  /** As `Doubts.lookedUp`. */
  lookedUp(added: readonly string[], dropped: readonly string[]): void {
    const { context } = this;
    const { members, nowMs } = context;
    for (const [address, atMs] of this.#droppedMs) if (nowMs >= atMs + CACHED_MS) this.#droppedMs.delete(address);
    for (const address of dropped) if (!isSilent(this.#open.get(address))) this.#droppedMs.set(address, nowMs);
    for (const address of added) {
      if (this.#open.has(address) || members.atAddress(address).some(isActive)) continue;
      const doubt = { address };
      this.#open.set(address, doubt);
      this.#watch(doubt, true);
    }
    for (const doubt of this.#open.values())
      if (checkDropped(context, doubt, () => this.#isOpen(doubt))) this.#end(doubt, true);
  }

  #at(address: string): AddressDoubt[] {
    return [...this.#open.values()].filter((doubt) => sharesPart(doubt.address, address));
  }

  #isOpen(doubt: AddressDoubt): boolean {
    return this.#open.get(doubt.address) === doubt;
  }

  #knownUntilMs(address: string): number {
    const untilMs = (row: MemberRow) => (isActive(row) ? Number.POSITIVE_INFINITY : row.stateMs + STALE_MS);
    return Math.max(...this.context.members.atAddress(address).map(untilMs));
  }

  /** Until when an old cache may be the reason that a seed lists an address. */
  #cachedUntilMs(address: string): number {
    const { context } = this;
    const { members, self } = context;
    const isElder = (row: MemberRow) =>
      row.state === 'alive' && incarnationMs(context, row) <= self.sinceMs - START_SKEW_MS;
    return Math.max(
      (this.#droppedMs.get(address) ?? NEVER) + CACHED_MS,
      members.natives().some(isElder) ? self.sinceMs + CACHED_MS : NEVER,
      this.#knownUntilMs(address),
    );
  }

  /** Dials now, and again for as long as the doubt lasts. One dial comes as soon as no cache explains a silence. */
  #watch(doubt: AddressDoubt, isFirst: boolean): void {
    const { context } = this;
    const again = () => {
      if (!this.#isOpen(doubt)) return;
      this.#watch(doubt, false);
      context.seeds.refresh();
    };
    const cachedMs = Math.ceil(this.#cachedUntilMs(doubt.address) - context.nowMs);
    context.schedule(0, () => this.#isOpen(doubt) && this.#dial(doubt, isFirst));
    context.schedule(cachedMs > 0 ? Math.min(cachedMs, DIAL_MS) : DIAL_MS, again);
  }

  #dial(doubt: AddressDoubt, isFirst: boolean): void {
    const { context } = this;
    const { contacts, nowMs, timing } = context;
    const { address } = doubt;
    const failed = () => {
      const { refusedMs = NEVER, unlistedMs } = doubt;
      if (refusedMs >= nowMs) return;
      doubt.silentMs ??= nowMs;
      // A later dial comes with a lookup, which must still list the address.
      if (!isFirst && unlistedMs !== undefined) return;
      if (nowMs > refusedMs + CACHED_MS && nowMs >= this.#cachedUntilMs(address)) doubt.hasEvidence = true;
    };
    // The join may last until the path works again, and only then be refused.
    context.schedule(timing.probeIntervalMs, failed);
    const joined = (error?: { readonly code: string }) => {
      if (!error || error.code === 'ERR_JOIN_REJECTED') this.#end(doubt, false);
      else if (isRefused(error)) this.refused(address);
    };
    contacts.contact(address, joined, true);
  }

  #end(doubt: AddressDoubt, hasEnded: boolean): void {
    if (!this.#isOpen(doubt)) return;
    this.#open.delete(doubt.address);
    if (hasEnded && doubt.hasEvidence) this.report(doubt.address);
  }
}

function isAfterBoot({ silentMs }: Doubt, atMs: number): boolean {
  return silentMs !== undefined && atMs >= silentMs + BOOT_MS;
}

/** An address is silent until it responds or refuses. After a refusal, that takes evidence. */
function isSilent(doubt: AddressDoubt | undefined): boolean {
  return doubt !== undefined && (doubt.hasEvidence ?? doubt.refusedMs === undefined);
}
