/** A subscription receives each publication once and in order, or emits `gap`. Presence lists converge. */
import type { Subscription } from '../../../../src/client/index.js';
import { defineMessage } from '../../../../src/index.js';
import { createChannels } from '../../../../src/modules/channel/index.js';
import type { Application, Browser, Member, Process, Server, Workload } from '../application.js';
import { Unavailable } from '../operations.js';
import { Ledger, type Numbered } from './ledger.js';

const chat = defineMessage<Numbered & { atMs: number }>('chat');
const ROOM = 'room';

export class ChannelTraffic implements Workload {
  readonly expose = [chat];
  readonly #ledger: Ledger;
  readonly #accepted: { from: string; n: number; atMs: number }[] = [];
  /** `sinceMs` is the time of `subscribe()` or of the latest `gap`. Nothing after it may be missing. */
  readonly #rooms = new Map<Process, { room: Subscription; next: number; sinceMs: number }>();
  /** When the newest publication that each process has received was sent. */
  readonly #newestMs = new Map<Process, number>();
  /** When each server was first declared dead, since another last saw it join. Servers that never joined are missing. */
  readonly #cutOffMs = new Map<Member | undefined, number>();
  /** The names of the processes that got a `gap`, once for each. */
  readonly gaps: string[] = [];

  constructor(private readonly app: Application) {
    this.#ledger = new Ledger(app, 'publication');
  }

  async publish(from: Process, paddingBytes = 0): Promise<void> {
    const own = this.#rooms.get(from);
    if (!own) throw new Unavailable('not subscribed');
    const publication = { from: from.name, n: own.next++, atMs: from.nowMs };
    await own.room.publish(
      chat,
      paddingBytes ? { ...publication, padding: new Uint8Array(paddingBytes) } : publication,
    );
    this.#accepted.push(publication);
  }

  roomOf(process: Process): Subscription {
    return this.#rooms.get(process)?.room as Subscription;
  }

  /** @returns how long it takes until each of these processes has a publication that was sent after this call. */
  async msUntilDelivery(processes: readonly Process[]): Promise<number> {
    const { app } = this;
    const startMs = app.nowMs;
    while (processes.some((one) => (this.#newestMs.get(one) ?? 0) <= startMs)) await app.sleep(20);
    return app.nowMs - startMs;
  }

  server(server: Server): void {
    const { app } = this;
    server.cluster.on('joined', ({ member }) => this.#cutOffMs.set(app.memberOf(member.id), Infinity));
    server.cluster.on('state', ({ member }) => {
      const other = app.memberOf(member.id);
      if (member.state === 'dead' && this.#cutOffMs.get(other) === Infinity) this.#cutOffMs.set(other, server.nowMs);
    });
    this.#use(server, () => server.channels.subscribe(ROOM, { user: server.name, presence: 1 }));
  }

  member(member: Member): void {
    if (!this.app.leaves.includes(member)) return;
    const channels = createChannels(member.cluster);
    this.#use(member, () => channels.subscribe(ROOM, { presence: 1 }));
  }

  client(browser: Browser): void {
    this.#use(browser, () => browser.client.subscribe(ROOM, { presence: 1 }));
  }

  #use(process: Process, subscribe: () => Promise<Subscription>): void {
    const { app } = this;
    process.repeat('publish', 1000, async () => {
      if (!this.#rooms.has(process)) this.#listen(process, await subscribe());
      await this.publish(process);
    });
    process.repeat('presence', 1000, () => {
      const listed = [...(this.#rooms.get(process)?.room.users().keys() ?? [])].sort().join();
      const present = app.processes.filter(({ isRunning }) => isRunning).map(({ name }) => name);
      if (listed !== present.sort().join()) throw new Unavailable(`the list is ${listed}`);
    });
  }

  #listen(process: Process, room: Subscription): void {
    const own = { room, next: 0, sinceMs: process.nowMs };
    this.#rooms.set(process, own);
    room.on(chat, ({ data }) => {
      this.#ledger.receive(data, process);
      this.#newestMs.set(process, Math.max(data.atMs, this.#newestMs.get(process) ?? 0));
    });
    room.on('gap', () => {
      this.app.log(`${process.name}: gap in the room`);
      own.sinceMs = process.nowMs;
      this.gaps.push(process.name);
    });
    room.on('closed', (error) => process.isActive && this.app.fail(`${process.name} lost its room: ${error?.message}`));
  }

  verify(): void {
    for (const [to, { sinceMs }] of this.#rooms) {
      for (const { from, n, atMs } of to.isRunning ? this.#accepted : []) {
        if (from === to.name || atMs <= sinceMs || this.#ledger.flow(from, to).received.has(n)) continue;
        // A server that was cut off and never reconnects causes no second gap.
        const only = this.#ledger.exitedWith({ from, n });
        if (!only || atMs <= (this.#cutOffMs.get(only) ?? 0))
          this.app.fail(`${to.name} missed publication ${n} of ${from}, sent at ${Math.round(atMs)} ms, without a gap`);
      }
    }
  }
}
