/** Carries a replica's writes, requests and responses to and from the other members. */

import { sleep } from '../../base/deadline.js';
import { whenAborted } from '../../base/drive.js';
import { DENIED_TEXT, errorMessage, type GossipError } from '../../base/errors.js';
import {
  BRIEF_MS,
  type GatewayTime,
  gatewayTimeOf,
  isLeaf,
  leafUserOf,
  perMember,
  sendUnless,
  settingsOf,
} from '../../cluster/module-host.js';
import type { Member } from '../../index.js';
import { SESSION_MS } from './anti-entropy.js';
import type { Download } from './download.js';
import type { StoreHandover } from './handover.js';
import type { Drafts, Effect } from './machine.js';
import {
  CHANGED,
  type CompareResponse,
  type EntriesMessage,
  isNoResponse,
  NO_RESPONSE,
  type PullMessage,
  type PullResponse,
  type PutResponse,
  QUERIES,
  type Query,
  readVersions,
} from './messages.js';
import { Oversize } from './oversize.js';
import type { Peers } from './peers.js';
import type { Readiness } from './readiness.js';
import type { Saving } from './saving.js';
import type { ShellContext } from './shell-context.js';

/** The request timeout. Source: the same as in `anti-entropy.ts`. */
const RESPONSE_MS = 5000;
/** How long a durable store leaves a write with `acks` to its writer or gateway. Source: guess, several appends. */
const WRITER_SAVES_MS = 100;

/** How often a leaf checks whether a response makes progress. Source: a fifth of the shortest timeout. */
const PROGRESS_MS = RESPONSE_MS / 5;
/** The share of a send queue that must be free for larger windows. Source: leaves four full windows by default. */
const FREE_SHARE = 7 / 8;

type Ask = Extract<Effect, { type: 'ask' }>;

/** The messages of one store. */
export class Network {
  /** Has an entry only while the replica handles that request. */
  readonly #responses = new Map<number, (message: object) => void>();
  /** Each of these warnings is logged once. */
  readonly #warned = new Set<'refusal' | 'dates'>();
  /** The gateway let this leaf only read in its latest comparison with a server. */
  isReadOnly = false;
  /** Only a leaf has it. */
  readonly oversize: Oversize | undefined;

  constructor(
    private readonly store: ShellContext,
    private readonly peers: Peers,
    private readonly saving: Saving,
    private readonly readiness: Readiness,
    private readonly handover: StoreHandover | undefined,
    private readonly onReadOnly: (response: unknown) => void,
  ) {
    this.oversize = isLeaf(store.cluster) ? new Oversize(store) : undefined;
  }

  get #download(): Download | undefined {
    return this.readiness.download;
  }

  /** Registers the handlers. */
  listen(): void {
    const { host } = this.store;
    // Messages are ignored until the disk has been read.
    host.onMessage(CHANGED, (message, from) => {
      if (this.store.life.hasOpened && this.peers.belongs(from))
        this.store.driver.dispatch({ type: 'told', from: from.id, message });
    });
    for (const what of ['compare', 'pull', 'put'] as const) {
      host.onRequest(
        QUERIES[what],
        2 * RESPONSE_MS,
        async (data, from) => (await this.#respond(from, what, data)) ?? NO_RESPONSE,
      );
    }
  }

  async #respond(from: Member, what: Query, message: unknown): Promise<object | undefined> {
    if (!this.peers.belongs(from)) return what === 'compare' ? this.#exclusion(from, message) : undefined;
    if (!this.store.life.hasOpened) return undefined;
    // A leaf would take what this server has so far for the data.
    if (from.via && this.#download && !this.store.life.hasData && what !== 'put') {
      await this.store.host.within(this.store.life.data, BRIEF_MS);
      if (!this.store.life.hasData) return undefined;
    }
    // The application's function may have admitted this member since the last update.
    if (what === 'compare' && !this.store.replica.alive.includes(from.id)) this.peers.updateSoon();
    const ref = this.store.nextRef();
    let response: object | undefined;
    this.#responses.set(ref, (given) => {
      response = given;
    });
    const isCongested = what === 'pull' && this.#isCongested(from);
    this.store.driver.dispatch({ type: 'asked', from: from.id, what, message, ref, isCongested });
    this.#responses.delete(ref);
    // A response has no result that would show its failure.
    if (response) this.oversize?.check(response);
    if (what === 'pull' && response) this.handover?.pulled(from.id, message as PullMessage, response as PullResponse);
    if (what === 'compare' && response) {
      this.#download?.requested(from.id);
      if (!(response as CompareResponse).p) this.handover?.matched(from.id);
      const leaves = this.store.life.isClosing || this.store.cluster.status === 'leaving';
      const loading = this.#download?.isComplete === false && { l: 1, y: from.via ? [] : this.#download.syncedWith };
      return { ...response, ...loading, ...(!this.store.life.hasData && { d: 1 }), ...(leaves && { z: 1 }) };
    }
    if (what === 'put' && this.saving.log && (response as PutResponse | undefined)?.x === 0) {
      const signals = [this.store.life.signal];
      if (from.via !== this.store.cluster.id) await sleep(this.store.host.clock, WRITER_SAVES_MS, { signals });
      if (this.store.life.signal.aborted) return undefined;
      this.saving.saveForOthers(readVersions(message, this.store.options.limits).flatMap((entry) => entry ?? []));
    }
    // An ack promises that the write is on this member's disk, or in its backend.
    if (what === 'put' && (await this.saving.writeBehind?.saved(RESPONSE_MS)) === false) return undefined;
    return response;
  }

  /** Only a member that waits for the data is told, because one of 0.10.0 could not read it. */
  #exclusion({ id, via }: Member, comparison: unknown): object | undefined {
    const { l, ro } = Object(comparison);
    // The option `members` may need metadata that has not arrived yet.
    if (!(l ?? ro) || !this.store.cluster.member(id)) return undefined;
    const { serverOnly, tag } = this.store.options;
    return { o: serverOnly && via ? 'serverOnly' : tag ? 'tag' : 'members' };
  }

  /** All stores share the send queue for a server, and so do the leaves of that server. What does not fit is lost. */
  #isCongested({ id, via }: Member): boolean {
    const { cluster, host } = this.store;
    const freeBytes = FREE_SHARE * settingsOf(cluster).limits.sendQueueBytesMax;
    return !host.fitsResponse(via && via !== cluster.id ? via : id, QUERIES.pull.type, freeBytes);
  }

  /** Takes the replica's response to the request that it is handling. */
  setResponse(ref: number, message: object): void {
    this.#responses.get(ref)?.(message);
  }

  /** Sends a request, and passes its response or failure to the replica. */
  request(ask: Ask): void {
    const { to, what, message, ref } = ask;
    if (this.store.life.isClosing) return;
    const compared = what === 'compare' && this.#showsSync(to) ? this.oversize?.comparing() : undefined;
    const { replica } = this.store;
    const responded = (response: unknown, isRefused = false) => {
      if (what === 'compare' && !('ro' in message)) this.#readAccess(to, response);
      if (replica !== this.store.replica) return;
      if (response && !isNoResponse(response)) compared?.((response as CompareResponse).p === undefined);
      if (what === 'compare') this.readiness.compared(to, response, isRefused);
      if (what === 'compare' && response === undefined) this.#download?.failed(to);
      else if (what === 'compare')
        this.#download?.responded(to, this.peers.stateOf(response), (response as CompareResponse | null)?.y);
      this.store.driver.dispatch({
        type: 'answered',
        from: to,
        message: isNoResponse(response) ? undefined : response,
        ref,
      });
    };
    const isLoading = what === 'compare' && !this.readiness.isReady;
    this.#ask(isLoading ? { ...ask, message: { ...message, l: 1 } } : ask).then(responded, (error: unknown) => {
      const { code } = error as GossipError;
      if (code === 'ERR_REFUSED' && this.store.cluster.self.via) this.#warnOfRefusal(what);
      if (code === 'ERR_TOO_LARGE') this.oversize?.check(message);
      responded(code === 'ERR_NO_HANDLER' ? null : undefined, code === 'ERR_REFUSED');
    });
  }

  /** At a leaf, the timeout of a sync's request starts again while a long message arrives, which may be the response. */
  async #ask({ to, what, message, ref, timeoutMs = RESPONSE_MS }: Ask): Promise<unknown> {
    const { cluster, host, life, driver, replica } = this.store;
    if (!this.peers.mayReceive(to)) return undefined;
    if (!isLeaf(cluster) || what === 'put')
      return cluster.request(to, QUERIES[what], message, { timeoutMs, signal: life.signal });
    const end = new AbortController();
    const send = () => cluster.request(to, QUERIES[what], message, { timeoutMs: SESSION_MS, signal: end.signal });
    // All stores share the link, so together they have one page in flight.
    const pages = perMember(cluster, 'storePages', () => ({ last: Promise.resolve() as Promise<unknown> }));
    const response = what === 'pull' ? pages.last.then(send) : send();
    if (what === 'pull') pages.last = response.then(Boolean, Boolean);
    let { progress } = host;
    let untilMs = this.store.nowMs() + timeoutMs;
    const check = () => {
      const hasProgressed = host.progress !== progress && replica === this.store.replica;
      ({ progress } = host);
      if (hasProgressed) {
        untilMs = this.store.nowMs() + timeoutMs;
        driver.dispatch({ type: 'progress', ref });
      }
      if (this.store.nowMs() >= untilMs) end.abort();
      else cancel = host.clock.schedule(PROGRESS_MS, check);
    };
    let cancel = host.clock.schedule(PROGRESS_MS, check);
    const unlisten = whenAborted(life.signal, () => end.abort());
    try {
      return await response;
    } finally {
      cancel();
      unlisten();
    }
  }

  /** Learns from the response to a comparison whether this leaf may write. Only a server is believed. */
  #readAccess(from: string, response: unknown): void {
    const { cluster, host, life, replica } = this.store;
    if (!response || isNoResponse(response) || life.isClosing || !isLeaf(cluster)) return;
    if (!replica.servers.includes(from)) return;
    this.isReadOnly = (response as CompareResponse).ro !== undefined;
    try {
      if (this.isReadOnly) this.onReadOnly(response);
    } catch (error) {
      host.failed('messagesMalformed', 'its refused writes could not be undone', error);
    }
  }

  /**
   * Sends by broadcast when all receivers keep the store, and otherwise to each member directly. Other members have no
   * use for the message, and Go peers must not get types that they have not registered.
   */
  sendEntries(
    message: EntriesMessage,
    drafts?: readonly Drafts[],
    byBroadcast = this.peers.byBroadcast,
    receivers = byBroadcast ? [] : this.peers.receivers(),
  ): void {
    const { tag } = this.store.options;
    const attempt = async (send: () => Promise<void>) => {
      try {
        await send();
        if (this.store.life.isClosing && this.store.replica.isPaused) this.#warnOfWrongDates();
      } catch (error) {
        this.store.host.count('tellsFailed');
        if (errorMessage(error).endsWith(DENIED_TEXT)) this.#warnOfRefusal('put');
        if ((error as GossipError).code === 'ERR_TOO_LARGE') this.oversize?.check(message);
      }
    };
    const { firstJoin } = this.store.host;
    if (firstJoin?.isRunning) {
      // The replica has not seen the new members by then, and the store may be closed.
      const sendEntries = (copy: EntriesMessage) => {
        const others = this.store.cluster.members({ state: 'alive' }).filter(({ id }) => id !== this.store.cluster.id);
        this.sendEntries(
          copy,
          drafts,
          this.peers.canBroadcast(others),
          others.map(({ id }) => id),
        );
      };
      void attempt(() => firstJoin.defer(message, sendEntries));
      return;
    }
    const { cluster, host, replica } = this.store;
    const user = this.saving.copies?.user ?? null;
    if (drafts || (user !== null && !cluster.self.via)) {
      // The leaf may be admitted as somebody else while the message is queued.
      const isWrong = (time: GatewayTime) =>
        (user !== null && user !== leafUserOf(cluster)) ||
        (replica.leafClock?.areWrong(drafts ?? [], time, host.clock.epochMs) ?? false);
      const targets = byBroadcast
        ? [{ tag: tag ?? '' }]
        : receivers.flatMap((to) => (this.peers.mayReceive(to) ? { to } : []));
      for (const target of targets)
        void attempt(() => sendUnless(isWrong, this.store.cluster, target, CHANGED.type, message));
      return;
    }
    if (byBroadcast) {
      void attempt(() => this.store.cluster.broadcast(CHANGED, message, tag ? { tag } : {}));
      return;
    }
    for (const to of receivers) {
      if (this.peers.mayReceive(to))
        void attempt(() => this.store.cluster.send(to, CHANGED, message, { reliable: true }));
    }
  }

  /** Whether a leaf that cannot sync may trust a comparison. Another leaf may lack the same entries as this one. */
  #showsSync(member: string): boolean {
    if (!this.oversize?.problem) return false;
    const servers = this.peers.replicas().filter((one) => !this.store.replica.vectors.isWithout(one));
    return servers.length === 0 || servers.includes(member);
  }

  #warnOfRefusal(what: Query): void {
    if (this.#warned.has('refusal')) return;
    this.#warned.add('refusal');
    const entry = `{ store: ${JSON.stringify(this.store.options.name)}${what === 'put' ? ', write: true' : ''} }`;
    const refused = what === 'put' ? 'a write' : 'to sync it';
    this.store.host.log('warn', `the gateway refused ${refused}; does its option expose list ${entry}?`);
  }

  /** A store that closes before it knows the time cannot re-date its writes. */
  #warnOfWrongDates(): void {
    const errorMs = Math.abs(this.store.unixMs() - this.store.nowMs() - gatewayTimeOf(this.store.cluster).epochMs);
    if (errorMs <= this.store.options.clockDriftMaxMs || this.#warned.has('dates')) return;
    this.#warned.add('dates');
    const why = `it closed before the leaf connected, and the clock is ${Math.round(errorMs / 1000)} s off`;
    const result = this.saving.writeBehind ? 'sync only when it is opened again' : 'may be lost';
    this.store.host.warn(`its last writes ${result}, because ${why}; await cluster.join() before closing it`);
  }
}
