/**
 * Keeps a leaf connected to one of its gateways. It chooses the next one, asks the application for a ticket, and backs
 * off after failures. A gateway that has asked the leaf to move serves it until the next one does.
 */

import { GossipError, joinFailure, withReason } from '../../base/errors.js';
import {
  DISCONNECTED,
  ID_IN_USE,
  MISMATCH,
  NO_SUCCESSOR,
  RENEWAL,
  type Reason,
  SUCCESSOR,
  TEMPORARY,
  ticketRefusal,
} from '../../base/reasons.js';
import { Reconnect, TICKET_TIMEOUT_MS } from '../../base/reconnect.js';
import type { ByeWhy } from '../../wire/packet.js';
import type { LeafConfig } from '../config.js';
import type { Machine } from '../machine.js';
import type { Timer } from '../timers.js';
import type { LeafOutbox } from './leaf-outbox.js';
import type { Pings } from './pings.js';

/** The longest backoff while another leaf has the id, which is free within about 9 s if that leaf has crashed. */
const IN_USE_RETRY_MS = 3000;
/**
 * How long the connection to a closing gateway stays open after the next one takes over, because requests still arrive
 * on it. Source: guess, several times the gossip delay; with 0, 15 of 2,700 requests got no response
 * (`test/protocol/leaf-host/hand-over.sim.test.ts`).
 */
const OVERLAP_MS = 1500;

interface ConnectorContext extends Pick<Machine, 'nowMs' | 'random' | 'timers' | 'schedule' | 'emit' | 'count'> {
  readonly config: LeafConfig;
  readonly requests: { failAll(why: string): void; cut(): void };
}

/** The other parts of the leaf. */
interface Leaf {
  readonly pings: Pick<Pings, 'isAlive' | 'attaching' | 'disconnected' | 'ping'>;
  readonly outbox: Pick<LeafOutbox, 'isLoggingIn' | 'refuse'>;
  sendAttach(url: string, ticket: string): void;
  /** The connection over which the leaf got its member list has ended, or has become the former one. */
  currentEnded(): void;
  formerEnded(): void;
  /** No gateway serves the leaf. @returns whether one did until now. */
  unserved(): boolean;
  /** Every gateway was tried. */
  joinFailed(error: GossipError): void;
}

export class Connector {
  /** The gateway that the leaf is connected or connecting to. */
  url: string | undefined;
  /**
   * `ticket`: waits for the application's ticket. `attached`: a gateway has admitted the leaf. `current`: the leaf
   * knows the members, too.
   */
  phase: 'idle' | 'ticket' | 'attaching' | 'attached' | 'current' = 'idle';
  /** A gateway that is closing or wants a new ticket. It serves the leaf until another one does. */
  former: string | undefined;
  /** The leaf lost its gateway, and has not been current since. */
  isAway = false;
  isHidden = false;
  /** The latest attempt has failed the queued calls. The next call starts another, instead of waiting for a minute. */
  isDenied = false;
  readonly #reconnect: Reconnect;
  /** The one pending timer: the next retry, the timeout of an attempt, or the next connection check. */
  #timer: Timer | undefined;
  #attempt = 0;
  /** The attempts up to this one began before `reconnect()`, so their tickets may be another user's. */
  #staleAttempt = 0;

  constructor(
    private readonly core: ConnectorContext,
    private readonly leaf: Leaf,
  ) {
    this.#reconnect = new Reconnect([...core.config.gateways]);
  }

  /** Whether the gateway at `url` has admitted the leaf. */
  get isAttached(): boolean {
    return this.phase === 'attached' || this.phase === 'current';
  }

  /** Whether any gateway, current or former, accepts the leaf's packets. */
  get isServed(): boolean {
    return this.isAttached || this.former !== undefined;
  }

  get gateways(): readonly string[] {
    return this.#reconnect.gateways;
  }

  addGateways(addresses: readonly string[]): void {
    const { gateways } = this.#reconnect;
    for (const address of addresses) if (!gateways.includes(address)) gateways.push(address);
  }

  /** Replaces the pending timer. */
  later(delayMs: number, run: () => void): Timer {
    this.core.timers.cancel(this.#timer);
    this.#timer = this.core.schedule(delayMs, run);
    return this.#timer;
  }

  /** Starts an attempt, unless there is one or a connection. */
  connect(): void {
    const { core } = this;
    const gateway = this.#reconnect.gateway;
    if (this.url !== undefined || gateway === undefined) return;
    // Behind a load balancer the next gateway has the same URL. The second connection needs another name.
    this.url = gateway === this.former ? `${gateway}#2` : gateway;
    this.isDenied = false;
    core.count('attachAttempts');
    if (!core.config.hasTickets) {
      this.#attach('');
      return;
    }
    this.phase = 'ticket';
    core.emit({ type: 'ticket', attempt: ++this.#attempt });
    this.later(TICKET_TIMEOUT_MS, () => this.lost(`the ticket function did not return within ${TICKET_TIMEOUT_MS} ms`));
  }

  /**
   * Pings the gateway, or connects at once if there is none. Called when a pause may have ended or the network may be
   * back.
   */
  check(): void {
    if (this.url === undefined) {
      this.#reconnect.failures = 0;
      this.connect();
    } else if (this.isAttached) this.leaf.pings.ping();
  }

  /** A ticket from an earlier attempt is good for the current one too. An error from an earlier attempt is ignored. */
  takeTicket(attempt: number, ticket: string | Error): void {
    if (this.phase !== 'ticket' || attempt <= this.#staleAttempt) return;
    if (typeof ticket === 'string') this.#attach(ticket);
    else if (attempt === this.#attempt) this.lost(ticket.message, ticketRefusal(ticket));
  }

  /** Ignores the tickets that were requested so far. */
  discardTickets(): void {
    this.#staleAttempt = this.#attempt;
  }

  #attach(ticket: string): void {
    const { core, leaf } = this;
    this.phase = 'attaching';
    leaf.pings.attaching();
    leaf.sendAttach(this.url as string, ticket);
    const wasConnected = this.isAway && !leaf.outbox.isLoggingIn;
    const timeoutMs = this.#reconnect.timeoutMs(core.config.timing.joinTimeoutMs, wasConnected);
    this.later(timeoutMs, () => this.lost(`no response within ${timeoutMs} ms`));
  }

  /** The gateway has admitted the leaf. */
  attached(): void {
    this.phase = 'attached';
    this.#reconnect.failures = 0;
  }

  /** The leaf has the gateway's member list. */
  current(): void {
    this.phase = 'current';
    if (this.former !== undefined) this.core.schedule(OVERLAP_MS, () => this.phase === 'current' && this.leaveFormer());
  }

  /** The gateway asks the leaf to move, and serves it meanwhile. */
  beginMove(reason: Reason): void {
    this.leaveFormer();
    this.former = this.url;
    this.#reconnect.beginMove(reason === RENEWAL, reason === SUCCESSOR);
  }

  /** The gateway has ended the connection or the attempt. */
  dismissed(why: ByeWhy, text: string, reason: Reason): void {
    // Another connection has taken over the id. Back off, because a quick reconnect would only displace that one.
    if (why === 'moved') this.#reconnect.failures = this.gateways.length;
    const isRefusal = why === 'refused' || why === 'abusive' || why === 'moved';
    // After a disconnect, only `authorize` can refuse the leaf.
    this.lost(text, isRefusal && reason !== DISCONNECTED ? reason : undefined);
  }

  /** The transport has lost a connection. */
  closed(address: string, why: string): void {
    if (address === this.url) this.lost(why, undefined, true);
    else if (address === this.former) this.#formerEnds();
  }

  /**
   * Abandons the connection or the attempt, and tries the next gateway after a random backoff.
   * @param hasClosed - the other end has closed it.
   */
  lost(why: string, refusal?: Reason, hasClosed = false): void {
    const { core, leaf, url } = this;
    const refused = refusal !== undefined;
    const reconnect = this.#reconnect;
    const isInUse = refusal === ID_IN_USE;
    const temporary = !refused || isInUse || refusal === TEMPORARY;
    const isKept = reconnect.advance(refused || !this.isAttached, temporary && leaf.pings.isAlive, hasClosed);
    this.#disconnect();
    const triedAll = reconnect.hasTriedAll;
    const refusedByAll = refused && triedAll;
    const warns = refusedByAll && !(isInUse && reconnect.failures > reconnect.gateways.length);
    const message = `gateway ${url}: ${why}`;
    core.emit({ type: 'log', level: warns ? 'warn' : 'info', message });
    if (triedAll) {
      const error = joinFailure(refused ? why : `no gateway could be reached: ${why}`, refused, temporary);
      leaf.joinFailed(refused ? withReason(error, why) : error);
      if (!isKept) this.leaveFormer();
    }
    if (refusedByAll && !this.isServed) {
      // Otherwise calls wait, because the next ticket may be accepted.
      const failsCalls = leaf.outbox.isLoggingIn || refusal === MISMATCH;
      this.isDenied = failsCalls && !temporary;
      if (this.isDenied) {
        core.requests.failAll(why);
        leaf.outbox.refuse(message);
      }
      core.emit({ type: 'refused', error: new GossipError('ERR_REFUSED', message, { temporary }), failsCalls });
    }
    const mostMs = isInUse ? Math.min(IN_USE_RETRY_MS, reconnect.pauseMaxMs(false)) : reconnect.pauseMaxMs(!temporary);
    const skipsPause = this.isHidden && reconnect.skipsPause(core.nowMs);
    this.later(skipsPause ? 0 : core.random.unit() * mostMs, () => this.connect());
  }

  /** Handles a bye of the former gateway, or an ack, which may carry a notice. */
  formerSaid(type: 'bye' | 'ack', reason: Reason | undefined): void {
    if (reason === SUCCESSOR) this.#reconnect.addSuccessor();
    else if (type === 'bye' || reason === NO_SUCCESSOR) this.#formerEnds(reason);
  }

  /** The former gateway has ended, or wants to. The attempts that it has turned away must not delay the next one. */
  #formerEnds(reason?: Reason): void {
    const reconnect = this.#reconnect;
    if (reconnect.dropSuccessor() && reconnect.failures > 0) {
      reconnect.failures = 0;
      if (this.url === undefined)
        this.later(this.core.random.unit() * reconnect.pauseMaxMs(false), () => this.connect());
    }
    // The leaf may still reach a gateway of another cluster.
    if (reason !== NO_SUCCESSOR) this.leaveFormer();
  }

  /** Ends both connections, and makes no further attempt until {@link check}. */
  disconnectAll(): void {
    this.#disconnect();
    this.leaveFormer();
  }

  #disconnect(): void {
    const { core, leaf } = this;
    if (this.phase === 'current') leaf.currentEnded();
    if (this.isAttached && this.url !== this.former) core.requests.cut();
    if (this.url !== undefined && this.url !== this.former) core.emit({ type: 'disconnect', address: this.url });
    this.url = undefined;
    this.phase = 'idle';
    leaf.pings.disconnected();
    core.timers.cancel(this.#timer);
    this.#checkServed();
  }

  leaveFormer(): void {
    if (this.former === undefined) return;
    this.core.emit({ type: 'disconnect', address: this.former });
    this.former = undefined;
    this.#reconnect.dropSuccessor();
    this.leaf.formerEnded();
    this.#checkServed();
  }

  #checkServed(): void {
    if (!this.isServed && this.leaf.unserved()) this.isAway = true;
  }
}
