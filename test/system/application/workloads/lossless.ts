/** Traffic for runs without a fault. It accepts no failed call, loss, duplicate, gap or undocumented reordering. */
import type { Subscription } from '../../../../src/client/index.js';
import { defineMessage, defineRequest } from '../../../../src/index.js';
import { createChannels } from '../../../../src/modules/channel/index.js';
import { type Application, type Browser, Member, type Process, Server, type Workload } from '../application.js';
import { Ledger, type Numbered } from './ledger.js';

/** `via` is the gateway at which the sender of a direct message lists its receiver. */
type Note = Numbered & { kind: string; via?: string };

const note = defineMessage<Note>('note');
const echo = defineRequest<string, string>('echo');

/** A receiver must have a message if it stays for this long after the call. */
export const DELIVERY_MS = 3000;

export class Lossless implements Workload {
  readonly expose = [{ message: note, broadcast: true, direct: true }, echo, { leaves: true as const }];
  /** Processes that are about to stop. Nobody sends them direct messages, which could rightly fail. */
  readonly retiring = new Set<Process>();
  /** The processes that are ready. Workers have no room. */
  readonly #rooms = new Map<Process, Subscription | undefined>();
  readonly #ledgers = new Map<string, Ledger>();
  readonly #next = new Map<string, number>();
  #checked = 0;

  constructor(private readonly app: Application) {}

  /** It has joined and subscribed, so it must receive what is sent from now on. */
  isReady(process: Process): boolean {
    return this.#rooms.has(process);
  }

  async member(member: Member): Promise<void> {
    const { cluster, name } = member;
    cluster.on(note, ({ data }) => this.#receive(data, member));
    cluster.handle(echo, ({ data }) => data);
    cluster.on('gap', (gap) => this.app.fail(`${name} has a gap of ${this.app.memberOf(gap.member?.id)?.name}`));
    cluster.on('lost', () => this.app.fail(`${name} lost messages`));
    await cluster.waitFor({ members: 2 });
    const channels = member instanceof Server ? member.channels : createChannels(cluster);
    if (channels) this.#listen(member, await channels.subscribe('room'));
    else this.#rooms.set(member, undefined);
  }

  async client(browser: Browser): Promise<void> {
    this.#listen(browser, await browser.client.subscribe('room'));
  }

  /** The members to which a member may send directly. */
  peersOf(from: Member): Member[] {
    return from.peers().filter((one) => this.isReady(one) && !this.retiring.has(one));
  }

  /** Makes one call of a random kind. Call it inside the process. */
  async work(from: Process): Promise<void> {
    const ready = [...this.#rooms.keys()].filter((one) => one !== from && one.isActive);
    const choice = Math.random();
    const room = this.#rooms.get(from);
    if (!(from instanceof Member) || (room && choice < 0.2)) {
      const subscribers = ready.filter((one) => this.#rooms.get(one));
      return this.#send('publication', from, subscribers, (data) => room?.publish(note, data));
    }
    const { cluster } = from;
    const to = this.app.pick(this.peersOf(from));
    if (!to || choice < 0.8) {
      const members = ready.filter((one) => one instanceof Member);
      return this.#send('broadcast', from, members, (data) => cluster.broadcast(note, data));
    }
    if (choice < 0.9 || !(to instanceof Server)) {
      const { id } = to.cluster;
      const via = cluster.member(id)?.via ?? '';
      return this.#send(`message to ${to.name}`, from, [to], (data) => cluster.send(id, note, { ...data, via }));
    }
    return this.ask(from, to);
  }

  /** The first request opens the streams, so that the second can take the short path. */
  async ask(from: Member, to: Server): Promise<void> {
    for (const text of [from.name, to.name]) {
      if ((await from.cluster.request(to.cluster.id, echo, text)) !== text)
        this.app.fail(`${from.name} got a wrong response`);
    }
  }

  verify(): void {
    if (this.#checked === 0) this.app.fail('no delivery was checked');
    this.app.expectShortPath();
  }

  async #send(kind: string, from: Process, receivers: Process[], call: (data: Note) => unknown) {
    const { app } = this;
    const n = this.#next.get(kind + from.name) ?? 0;
    this.#next.set(kind + from.name, n + 1);
    app.log(`${from.name} sends ${kind} ${n}`);
    await call({ kind, from: from.name, n });
    app.world.time.at(app.nowMs + DELIVERY_MS, () => {
      for (const to of receivers.filter(({ isActive }) => isActive)) {
        this.#checked++;
        if (!this.#ledger(kind).flow(from.name, to).received.has(n))
          app.fail(`${to.name} missed ${kind} ${n} of ${from.name}`);
      }
    });
  }

  #listen(process: Process, room: Subscription): void {
    this.#rooms.set(process, room);
    room.on(note, ({ data }) => this.#receive(data, process));
    room.on('gap', () => this.app.fail(`${process.name} has a gap in the room`));
  }

  #receive(data: Note, to: Process): void {
    const isDetour = to instanceof Member && !!data.via && data.via !== to.cluster.self.via;
    this.#ledger(data.kind).receive(data, to, !isDetour);
  }

  #ledger(kind: string): Ledger {
    const ledger = this.#ledgers.get(kind) ?? new Ledger(this.app, kind);
    this.#ledgers.set(kind, ledger);
    return ledger;
  }
}
