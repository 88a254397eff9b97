/** A Durable Object in virtual time: its storage, its hibernatable sockets, and the ways in which it loses its memory. */
import { serialize } from 'node:v8';
import type { Clock } from '../../src/base/clock.js';
import type { ObjectSocket, ObjectState, ObjectStorage, Platform } from '../../src/cloudflare/platform.js';
import type { Room } from '../../src/cloudflare/room.js';
import { PING_TEXT, PONG_TEXT } from '../../src/transport/websocket/connection.js';
import { recorder } from '../support/cluster-harness.js';
import { PairSocket } from '../support/socket-pair.js';
import type { VirtualClock } from '../support/virtual-clock.js';

/** The lower of the two limits that Cloudflare has documented for an attachment, and that of a key with its value. */
const ATTACHMENT_BYTES_MAX = 2048;
const ROW_BYTES_MAX = 2 * 1024 * 1024;

/** The network of one tab. A connection that was once cut stays silent. */
export interface Route {
  delayMs: number;
  isCut: boolean;
  connections: number;
  /** Changes what the tab sends. */
  rewrite?(data: string | Uint8Array): string | Uint8Array;
}

/** The object's end of a WebSocket. */
interface Wire {
  attachment: unknown;
  pingedAt: Date | null;
  readyState: number;
  toTab(run: (tab: PairSocket) => void): void;
}

/** The object from its constructor until it loses its memory. */
interface Instance<Extra> {
  readonly room: Room<Extra>;
  readonly timers: Set<() => void>;
  socketOf(wire: Wire): ObjectSocket;
  end(): void;
}

export class FakeObject<Extra> {
  readonly log = recorder();
  /** What is on disk. */
  rows = new Map<string, unknown>();
  /** While it is set, writes throw. */
  isDiskFull = false;
  /** The events that have reached the object, for which Cloudflare would bill. */
  events = 0;
  /** The rows with the writes that are not on disk yet. */
  #pending: Map<string, unknown> | undefined;
  readonly #wires = new Set<Wire>();
  #instance: Instance<Extra> | undefined;

  constructor(
    private readonly clock: VirtualClock,
    private readonly create: (platform: Platform) => Room<Extra>,
  ) {}

  /** Runs the constructor if the object is not in memory. */
  get room(): Room<Extra> {
    return this.#load().room;
  }

  /** Without a timer, Cloudflare stops billing and may hibernate it. */
  get isAsleep(): boolean {
    return !this.#instance?.timers.size;
  }

  get sockets(): number {
    return this.#wires.size;
  }

  /** Drops the object's memory if it is asleep. */
  hibernate(): void {
    if (!this.isAsleep) return;
    this.#commit();
    this.evict();
  }

  /** Drops its memory and its unconfirmed writes, but keeps its sockets. */
  evict(): void {
    this.#instance?.end();
    this.#instance = this.#pending = undefined;
  }

  /** Also breaks its sockets. */
  deploy(): void {
    this.evict();
    for (const wire of this.#wires) this.#close(wire, 1006, '');
  }

  /** Returns the `WebSocket` class of a tab. */
  webSocket(route: Route, headers: Record<string, string> = {}) {
    const connect = (tab: PairSocket, url: string) => this.#connect(tab, route, new Request(url, { headers }));
    return class extends PairSocket {
      constructor(url: string) {
        super();
        connect(this, url);
      }
    };
  }

  #connect(tab: PairSocket, route: Route, request: Request): void {
    route.connections++;
    const { delayMs } = route;
    let isDead = false;
    const carry = (run: () => void) => {
      isDead ||= route.isCut;
      if (!isDead) this.clock.schedule(delayMs, run);
    };
    /** What the object sends before its response. */
    let early: (() => void)[] | undefined = [];
    const toTab: Wire['toTab'] = (run) => (early ? early.push(() => run(tab)) : carry(() => run(tab)));
    const wire: Wire = { attachment: null, pingedAt: null, readyState: 1, toTab };
    tab.send = (original) => {
      const data = route.rewrite?.(original) ?? original;
      const copy = typeof data === 'string' ? data : data.slice().buffer;
      if (tab.readyState === 1) carry(() => this.#receive(wire, copy));
    };
    tab.close = (code = 1005, reason = '') => {
      if (tab.readyState >= 2) return;
      tab.readyState = 2;
      carry(() => {
        // Also as the response to the object's own close.
        const { room, socketOf } = this.#load();
        this.#wires.delete(wire);
        this.events++;
        void room.closed(socketOf(wire), code, reason);
      });
    };
    tab.terminate = () => tab.close(1006);
    carry(async () => {
      const { room, socketOf } = this.#load();
      this.events++;
      const headers = await room.accept(request, socketOf(wire));
      const sent = early ?? [];
      early = undefined;
      if (!headers) return carry(() => tab.ended(1006, 'status 500'));
      // The tab has given up meanwhile.
      if (tab.readyState > 0) return this.#load().room.closed(this.#load().socketOf(wire), 1006, '');
      for (const run of [() => tab.readyState === 0 && tab.opened(''), ...sent]) carry(run);
    });
  }

  #receive(wire: Wire, data: string | ArrayBuffer): void {
    if (!this.#wires.has(wire)) return;
    if (data === PING_TEXT) {
      wire.pingedAt = new Date(this.clock.epochMs + this.clock.now());
      wire.toTab((tab) => tab.tell('message', { data: PONG_TEXT }));
      return;
    }
    const { room, socketOf } = this.#load();
    this.events++;
    void room.message(socketOf(wire), data);
  }

  #close(wire: Wire, code: number, reason: string): void {
    if (wire.readyState !== 1) return;
    wire.readyState = 3;
    this.#wires.delete(wire);
    wire.toTab((tab) => {
      if (code !== 1006) tab.close(code, reason);
      tab.ended(code, reason);
    });
  }

  deleteAll(): void {
    this.rows.clear();
    this.#pending?.clear();
  }

  #commit(): void {
    this.rows = this.#pending ?? this.rows;
    this.#pending = undefined;
  }

  #load(): Instance<Extra> {
    if (this.#instance) return this.#instance;
    let isLive = true;
    const timers = new Set<() => void>();
    const wires = new Map<ObjectSocket, Wire>();
    const sockets = new WeakMap<Wire, ObjectSocket>();
    const socketOf = (wire: Wire) => {
      const socket = sockets.get(wire) ?? this.#socket(wire, () => isLive);
      sockets.set(wire, socket);
      wires.set(socket, wire);
      return socket;
    };
    const clock: Clock = {
      epochMs: this.clock.epochMs,
      now: () => this.clock.now(),
      schedule: (delayMs, run) => {
        if (!isLive) return () => {};
        const stop = this.clock.schedule(delayMs, () => timers.delete(cancel) && run());
        const cancel = () => void (timers.delete(cancel) && stop());
        timers.add(cancel);
        return cancel;
      },
    };
    const state: ObjectState = {
      storage: this.#storage(() => isLive),
      acceptWebSocket: (socket) => void this.#wires.add(wires.get(socket) as Wire),
      getWebSockets: () => (isLive ? [...this.#wires].map(socketOf) : []),
      setWebSocketAutoResponse() {},
      getWebSocketAutoResponseTimestamp: (socket) => wires.get(socket)?.pingedAt ?? null,
    };
    const end = () => {
      isLive = false;
      for (const cancel of timers) cancel();
    };
    const room = this.create({
      state,
      clock,
      logger: { warn: this.log.warn, error: this.log.error },
      random: Math.random,
    });
    this.#instance = { room, timers, socketOf, end };
    return this.#instance;
  }

  #socket(wire: Wire, isLive: () => boolean): ObjectSocket {
    return {
      get readyState() {
        return wire.readyState;
      },
      send: (data) => {
        if (!isLive()) return;
        if (wire.readyState !== 1) throw new TypeError("Can't call WebSocket send() after close().");
        // The output gate: nothing leaves before the writes are on disk.
        this.#commit();
        const copy = typeof data === 'string' ? data : data.slice().buffer;
        wire.toTab((tab) => tab.tell('message', { data: copy }));
      },
      close: (code = 1005, reason = '') => isLive() && this.#close(wire, code, reason),
      serializeAttachment(value) {
        if (serialize(value).length > ATTACHMENT_BYTES_MAX) throw new Error('the attachment is too large');
        if (isLive()) wire.attachment = structuredClone(value);
      },
      deserializeAttachment: () => structuredClone(wire.attachment),
    };
  }

  #storage(isLive: () => boolean): ObjectStorage {
    const read = () => this.#pending ?? this.rows;
    const write = () => {
      if (this.isDiskFull || !isLive()) throw new Error('database or disk is full');
      this.#pending ??= new Map(this.rows);
      return this.#pending;
    };
    return {
      kv: {
        get: <T>(key: string) => structuredClone(read().get(key)) as T | undefined,
        put(key, value) {
          if (key.length + serialize(value).length > ROW_BYTES_MAX) throw new Error('string or blob too big');
          write().set(key, structuredClone(value));
        },
        delete: (key) => write().delete(key),
        list: <T>({ prefix }: { prefix: string }) =>
          structuredClone([...read()].filter(([key]) => key.startsWith(prefix))) as [string, T][],
      },
      transactionSync: (run) => run(),
      sync: async () => void (isLive() && this.#commit()),
    };
  }
}
