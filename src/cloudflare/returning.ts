/**
 * Hides a sleep from the application and from other clients. From a wake until a parked client is back, a *stand-in*
 * takes the place of each of its subscriptions at the hub, with its presence. The gateway's events pass through here,
 * and those that only repeat what was true before the sleep are dropped.
 */
import { sleep } from '../base/deadline.js';
import type { Target } from '../gateway/access-control.js';
import type { ChannelUser } from '../gateway/clients/options.js';
import type { Events, SubscriptionEvent } from '../gateway/events.js';
import type { ParkedClient } from '../gateway/parking.js';
import { scopeOf } from '../protocol/user-tag.js';
import { type ChannelPort, LINGER_MS, type Subscriber } from '../subscriptions/port.js';
import type { ToGateway } from '../wire/client-packets.js';
import type { Platform } from './platform.js';

/** How long anything waits for clients that were asked to move. Source: guess; a new connection and its subscriptions on a slow link. */
const RETURN_MS = 2000;

interface StandIn extends Subscriber {
  readonly number: number;
  /** With `true`, `channels.count` includes it. */
  watches: boolean;
  /**
   * - `expected`: for the application, the subscription goes on.
   * - `lingering`: only its presence stays, as after a broken connection.
   * - `ended`: its presence ends too, once the other clients are back to hear that.
   */
  state: 'expected' | 'lingering' | 'ended';
}

interface Returner {
  readonly socket: object;
  readonly client: ParkedClient;
  /**
   * - `moving`: it was asked to connect again.
   * - `silent`: the same, but it has probably vanished, so nobody waits for it.
   * - `connected`: it is back, and resumes its subscriptions.
   * - `gone`: the application has had its `disconnected`.
   */
  state: 'moving' | 'silent' | 'connected' | 'gone';
  standIns: StandIn[];
  /** A message or request on its old socket was dropped. It is lost unless the client returns. */
  hasCalled: boolean;
}

const ignore = () => {};
const isExpected = ({ state }: StandIn) => state === 'expected';
const isAway = ({ state }: Returner) => state === 'moving' || state === 'silent';
const isAwaited = ({ state, standIns }: Returner) =>
  state === 'moving' || (state === 'connected' && standIns.some(isExpected));

export class Returning {
  /** By parked socket. */
  readonly #all = new Map<object, Returner>();
  /** By the client's id. Its sockets of several sleeps may be parked. */
  readonly #byId = new Map<string, Returner[]>();
  /** Those that {@link returned} waits for. */
  readonly #awaited = new Set<Returner>();
  /** Those that have changed during that wait. */
  readonly #changed = new Set<Returner>();
  readonly #known = new WeakSet<object>();
  readonly #waiters = new Set<() => void>();
  /** Present from the first client on, until all are back or have had their time. */
  #wait: { isLate: boolean; readonly cancel: (() => void)[] } | undefined;

  constructor(
    private readonly platform: Pick<Platform, 'clock' | 'logger'>,
    private readonly port: ChannelPort,
    private readonly events: Events,
  ) {}

  get isDone(): boolean {
    return this.#all.size === 0;
  }

  readonly hasUser = (user: string): boolean =>
    this.#all.values().some((one) => isAway(one) && one.client.user === user);

  /** Expects the client of a parked socket, unless it has already done so. */
  add(socket: object, client: ParkedClient, isSilent: boolean): void {
    if (this.#known.has(socket)) return;
    this.#known.add(socket);
    const standIns = client.subscriptions.map(({ isCounted, presence, ...names }) => {
      const callbacks = { ready: ignore, message: ignore, presence: ignore, gap: ignore, ended: ignore };
      const user = client.user ?? client.id;
      const standIn: StandIn = { ...names, user, reads: false, watches: isCounted, state: 'expected', ...callbacks };
      try {
        this.port.attach(standIn, { presence, isPresenceOptional: true });
      } catch {
        // The client will be refused too.
      }
      return standIn;
    });
    const one: Returner = { socket, client, state: isSilent ? 'silent' : 'moving', standIns, hasCalled: false };
    this.#all.set(socket, one);
    this.#byId.set(client.id, [...(this.#byId.get(client.id) ?? []), one]);
    if (isAwaited(one)) this.#awaited.add(one);
    this.#wait ??= {
      isLate: false,
      cancel: [
        this.platform.clock.schedule(RETURN_MS, () => this.#late()),
        this.platform.clock.schedule(LINGER_MS, () => this.#giveUp(() => true)),
      ],
    };
  }

  /** The member ends, and waits for nobody any more. */
  stop(): void {
    for (const cancel of this.#wait?.cancel ?? []) cancel();
  }

  /** Resolves when the clients are back, or are late. */
  async returned(): Promise<void> {
    if (this.#isWaiting) await sleep(this.platform.clock, RETURN_MS, { sleepers: this.#waiters });
  }

  /** Takes a packet from an old socket. The client repeats no `leave` or `unsubscribe` after its move. */
  received(socket: object, packet: ToGateway | undefined): void {
    const one = this.#all.get(socket);
    if (!one) return;
    one.hasCalled ||= packet?.kind === 'publish' || packet?.kind === 'request';
    if (packet?.kind === 'leave' && isAway(one)) this.#disconnect(one, 'ended');
    const standIn = packet?.kind === 'unsubscribe' && one.standIns.find(({ number }) => number === packet.subscription);
    if (standIn) this.#unsubscribe(one, standIn, 'ended');
    this.#settle([one]);
  }

  /** An old socket has closed. */
  closed(socket: object): void {
    const one = this.#all.get(socket);
    if (!one) return;
    if (isAway(one)) this.#disconnect(one, 'lingering');
    this.#settle([one]);
  }

  /** The application has called `gateway.disconnect`. */
  disconnect(target: Target): void {
    this.#giveUp(({ id, user }) => ('user' in target ? user === target.user : id === target.id));
  }

  connected(from: ChannelUser): void {
    const one = this.#find(from, isAway);
    if (!one) return void this.events.emit('connected', from);
    one.state = 'connected';
    this.#settle([one]);
  }

  subscribed(event: SubscriptionEvent): void {
    const { channel } = event;
    const isOpen = (standIn: StandIn) => standIn.channel === channel && isExpected(standIn);
    const one = this.#find(event, ({ state, standIns }) => state === 'connected' && standIns.some(isOpen));
    const standIn = one?.standIns.find(isOpen);
    if (!one || !standIn) {
      this.events.emit('subscribed', event, channel);
      return;
    }
    standIn.state = 'lingering';
    standIn.watches = false;
    // The event does not say which of the client's subscriptions to the channel has resumed.
    if (!one.standIns.some(isOpen)) this.#detach(one, (other) => other.channel === channel && other.state !== 'ended');
    this.#settle([one]);
  }

  disconnected(from: ChannelUser): void {
    const one = this.#find(from, ({ state }) => state === 'connected');
    if (!one) return void this.events.emit('disconnected', from);
    this.#disconnect(one, 'lingering', from);
    this.#settle([one]);
  }

  get #isWaiting(): boolean {
    return this.#wait?.isLate === false && this.#awaited.size > 0;
  }

  /** A client that returns with another login is a new one. */
  #find({ id, user, scope }: ChannelUser, fits: (one: Returner) => boolean): Returner | undefined {
    const isSame = (client: ParkedClient) => client.user === user && (scopeOf(client.tags) || undefined) === scope;
    return this.#byId.get(id)?.find((one) => this.#all.has(one.socket) && isSame(one.client) && fits(one));
  }

  #late(): void {
    if (this.#wait) this.#wait.isLate = true;
    for (const one of this.#all.values()) if (one.state === 'silent') this.#disconnect(one, 'ended');
    this.#settle(this.#all.values());
  }

  #giveUp(fits: (client: ParkedClient) => boolean): void {
    for (const one of this.#all.values().filter(({ client }) => fits(client))) {
      if (isAway(one)) this.#disconnect(one, 'ended');
      else for (const standIn of one.standIns) this.#unsubscribe(one, standIn, 'ended');
    }
    this.#settle(this.#all.values());
  }

  #disconnect(one: Returner, state: 'lingering' | 'ended', from: ChannelUser = one.client): void {
    if (isAway(one) && one.hasCalled) {
      const what = `client ${from.id} sent a message or request to the sleeping room, and has not returned to repeat it`;
      this.platform.logger.warn(`${what}, so it may be lost; await each call before the page navigates`);
    }
    one.state = 'gone';
    for (const standIn of one.standIns.filter(isExpected)) this.#unsubscribe(one, standIn, state);
    this.events.emit('disconnected', from);
  }

  #unsubscribe({ client }: Returner, standIn: StandIn, state: 'lingering' | 'ended'): void {
    if (isExpected(standIn)) this.events.emit('unsubscribed', client, standIn.channel);
    standIn.state = state;
    standIn.watches = false;
  }

  /** The presence of a resumed subscription is newer than that of its stand-in, and stays. */
  #detach(one: Returner, goes: (standIn: StandIn) => boolean): void {
    for (const standIn of one.standIns.filter(goes)) this.port.detach(standIn, false);
    one.standIns = one.standIns.filter((standIn) => !goes(standIn));
  }

  #settle(changed: Iterable<Returner>): void {
    for (const one of changed) {
      this.#changed.add(one);
      if (isAwaited(one)) this.#awaited.add(one);
      else this.#awaited.delete(one);
    }
    if (this.#isWaiting) return;
    for (const one of this.#changed) {
      this.#changed.delete(one);
      this.#detach(one, ({ state }) => state === 'ended');
      if (!isAway(one) && one.standIns.length === 0) this.#all.delete(one.socket);
    }
    for (const wake of this.#waiters) wake();
    if (!this.isDone) return;
    this.#byId.clear();
    for (const cancel of this.#wait?.cancel ?? []) cancel();
    this.#wait = undefined;
  }
}
