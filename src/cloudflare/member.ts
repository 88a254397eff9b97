/** The member of a room, with its modules and its gateway. It lives from one wake until the next sleep. */
import { within } from '../base/deadline.js';
import { createCluster } from '../cluster/create-cluster.js';
import { Events } from '../gateway/events.js';
import { createGateway, type Gateway } from '../gateway/gateway.js';
import { readTarget } from '../gateway/gateway-peers.js';
import type { Parking } from '../gateway/parking.js';
import { createChannels } from '../modules/channel/index.js';
import { createStore } from '../modules/store/store.js';
import { createStreams } from '../modules/streams/index.js';
import type { ChannelPort, HubEnd } from '../subscriptions/port.js';
import { createMemoryNetwork } from '../transport/memory.js';
import { type RoomHandlers, type RoomModules, type RoomOptions, readRoomOptions } from './options.js';
import type { ObjectSocket, Platform } from './platform.js';
import { Returning } from './returning.js';
import type { Parked, Sockets } from './sockets.js';
import { RoomStorage } from './storage.js';

/** The application's part of a room. */
export interface Definition<Extra> {
  /** What the callbacks get beside the modules. */
  readonly extra: Extra;
  options(parts: RoomModules & Extra): RoomOptions<RoomModules & Extra>;
}

/** Source: the time that Cloudflare gives `blockConcurrencyWhile`. */
const SETUP_MS = 30_000;
/** An isolate has 128 MB. Source: measured; a store that is full at a server's limits needs over 96 MB to wake. */
const STORE_LIMITS = { bytesMax: 16 * 1024 * 1024, cellsMax: 25_000 };

export class RoomMember<Extra> {
  /** What `setup` and `use` get. */
  readonly room: RoomHandlers & RoomModules & Extra;
  readonly returning: Returning;
  readonly #port: ChannelPort;
  readonly #parking: Parking;
  /**
   * - `unnoticed`: the parked clients still wait. A visitor who is refused wakes the room no further.
   * - `serving`: they were asked to move.
   * - `ended`: the room sleeps.
   */
  #state: 'unnoticed' | 'serving' | 'ended' = 'unnoticed';
  /** Whether any client may have a position of this room. */
  #hasPositions: boolean;
  /** What {@link isActive} saw last. */
  readonly #seen: { packets: number; floor: number; hasWritten: boolean };

  /** @throws whatever the application's callbacks or the storage throw. Nothing is left running. */
  static async start<Extra>(platform: Platform, sockets: Sockets, definition: Definition<Extra>) {
    const { clock, logger, random } = platform;
    const storage = new RoomStorage(platform.state.storage);
    const transport = createMemoryNetwork().transport();
    const cluster = await createCluster({ transport, clock, logger, seed: Math.floor(random() * 2 ** 32) });
    try {
      const channels = createChannels(cluster);
      const end = storage.takeEnd();
      if (end) channels.port?.sleep.continueFrom(end);
      const saved = { storage: storage.persistence, limits: STORE_LIMITS };
      const store = await createStore(cluster, { ...saved, serverOnly: true, random });
      const parts = { cluster, channels, streams: createStreams(cluster), store, ...definition.extra };
      const { setup, sleepAfterMs, gateway: options } = readRoomOptions(definition.options(parts));
      // Only the addresses of leaves have this URL.
      const gateway = await createGateway(cluster, { ...options, channels, url: 'wss://room.invalid/' });
      const member = new RoomMember<Extra>(platform, sockets, storage, gateway, sleepAfterMs, parts, end);
      const late = `setup took longer than ${SETUP_MS} ms; it must not await use()`;
      await within(clock, SETUP_MS, { work: Promise.resolve(setup?.(member.room)) }, late);
      return member;
    } catch (error) {
      await cluster.close();
      throw error;
    }
  }

  private constructor(
    platform: Platform,
    private readonly sockets: Sockets,
    private readonly storage: RoomStorage,
    readonly gateway: Gateway,
    readonly sleepAfterMs: number,
    parts: RoomModules & Extra,
    end: HubEnd | undefined,
  ) {
    const { shell } = parts.cluster;
    const events = new Events((error, event, index) => shell.failed(error, event, index), shell.handlers);
    const on: RoomHandlers['gateway']['on'] = (event, handler) => events.on(event, handler);
    const disconnect: Gateway['disconnect'] = async (who) => {
      await gateway.disconnect(who);
      const target = readTarget(who);
      if (target) this.returning.disconnect(target);
    };
    this.room = { ...parts, gateway: { on, disconnect } };
    this.#port = parts.channels.port as ChannelPort;
    this.#parking = gateway.parking as Parking;
    this.#hasPositions = end !== undefined;
    this.#seen = { packets: 0, floor: end?.floor ?? 0, hasWritten: false };
    const returning = new Returning(platform, this.#port, events);
    this.returning = returning;
    this.#port.addGateway(returning.hasUser);
    parts.store.watch({ prefix: '' }, () => {
      this.#seen.hasWritten = true;
    });
    gateway.on('connected', (from) => {
      this.#hasPositions = true;
      this.recall();
      returning.connected(from);
    });
    gateway.on('subscribed', (event) => returning.subscribed(event));
    // Parking ends the sessions, but not their clients.
    gateway.on('unsubscribed', (event) => this.#state === 'ended' || events.emit('unsubscribed', event, event.channel));
    gateway.on('disconnected', (from) => this.#state === 'ended' || returning.disconnected(from));
  }

  get isServing(): boolean {
    return this.#state === 'serving';
  }

  /** Whether the application has closed the member, or deleted its storage. */
  get mustEnd(): boolean {
    return this.room.cluster.closed.aborted || this.storage.isErased;
  }

  /** Asks the parked clients to move. @param sender - the socket that woke the room, which may have closed since. */
  recall(sender?: [ObjectSocket, Parked]): void {
    if (sender) this.returning.add(sender[0], sender[1].client, false);
    if (this.#state !== 'unnoticed') return;
    this.#state = 'serving';
    for (const [socket, parked] of this.sockets.recall())
      this.returning.add(socket, parked.client, this.sockets.isSilent(socket, parked));
  }

  /** Whether anything has happened since the last call. Parked clients are recalled if it concerns them. */
  isActive(): boolean {
    const seen = this.#seen;
    const { packets, size } = this.#parking;
    const { floor } = this.#port.sleep.end();
    const hasNews = floor > seen.floor || seen.hasWritten;
    const hasPackets = packets > seen.packets;
    Object.assign(seen, { packets, floor, hasWritten: false });
    if (hasNews) this.recall();
    // A timer of the application must not keep an empty room awake.
    return hasPackets || (hasNews && size > 0);
  }

  /** Parks the clients, unless something is still running. @returns whether it did. {@link end} must then follow. */
  park(): boolean {
    const { cluster } = this.room;
    if (!this.returning.isDone || cluster.shell.handlers.current.count > 0) return false;
    // A stream has memory while it runs, and while it is kept.
    if (this.#port.sleep.isPresenceDue() || cluster.stats()['streams.bytes'] || !this.#parking.park()) return false;
    this.#state = 'ended';
    return true;
  }

  /** Saves the store, and then the record that spares the clients a gap. @throws GossipError `ERR_STORAGE` */
  async end(): Promise<void> {
    const { cluster } = this.room;
    try {
      if (this.storage.isErased) {
        // A late event would act on the next member's data.
        this.#state = 'ended';
        return this.returning.stop();
      }
      await cluster.leave();
      // Only now, because the application may have published during `leave()`.
      if (this.#hasPositions) this.storage.saveEnd(this.#port.sleep.end());
    } finally {
      await cluster.close();
    }
  }
}
