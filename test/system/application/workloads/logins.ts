/**
 * Users log in and out on shared devices, where a leaf refuses all but its first user, while servers send each of them numbered notices. A
 * device gets only the notices of its user, and misses none without a `gap`. A response is always for the user who made
 * the request, also if a ring has retried it.
 */
import { defineMessage, defineRequest } from '../../../../src/index.js';
import { type Channels, createChannels } from '../../../../src/modules/channel/index.browser.js';
import { createRing } from '../../../../src/modules/ring/index.js';
import {
  type Application,
  type Browser,
  type Member,
  type Process,
  Server,
  sleep,
  TAG,
  type Workload,
} from '../application.js';

const notice = defineMessage<{ to: string; id: number }>('notice');
const whoami = defineRequest<null, string | undefined>('whoami');
/** Its handler comes and goes, so that a ring is often between two attempts when the user changes. */
const whoamiLater = defineRequest<null, string | undefined>('whoami-later');
export const USERS = ['ada', 'ben'];
/** A call of a logged-out page is refused within this time. */
const REFUSAL_MS = 250;

interface Device {
  /** The user of its session, as the server sees it. */
  session: string | undefined;
  /** The user at its latest `reconnect()`, as the page sees it. */
  user: string | undefined;
  /** Its latest user, whose calls a logged-out page still makes. They run only if that user returns at once. */
  lastUser: string | undefined;
  /** When a user last logged in after a logout. */
  loginMs: number;
  /** No notice to its user may be missing from this time on. */
  sinceMs: number;
  readonly received: Set<number>;
  /** The only user that it admits, if it is a leaf. */
  owner?: string | undefined;
  readonly connection: { reconnect(): Promise<unknown> };
}

export class Logins implements Workload {
  readonly expose = [notice, whoami, whoamiLater];
  readonly gatewayOptions: Workload['gatewayOptions'] & {} = {
    // The ticket is the name of the device, and stands for its cookie.
    authorize: ({ ticket }) => {
      const user = [...this.#devices].find(([{ name }]) => name === ticket)?.[1].session;
      return user ? { user } : 'please log in';
    },
  };
  readonly #devices = new Map<Process, Device>();
  readonly #sent: { to: string; id: number; atMs: number }[] = [];
  #last = 0;

  constructor(private readonly app: Application) {}

  server(server: Server): void {
    server.cluster.handle(whoami, ({ from }) => from.user);
    createRing(server.cluster, { tag: TAG });
    server.repeat('handle', 400, async () => {
      const remove = server.cluster.handle(whoamiLater, ({ from }) => from.user);
      await sleep(400);
      remove();
    });
    server.repeat('notify', 100, async () => {
      const one = { to: USERS[++this.#last % USERS.length] as string, id: this.#last, atMs: server.nowMs };
      await server.channels.sendToUser(one.to, notice, one);
      this.#sent.push(one);
    });
  }

  async client(browser: Browser): Promise<void> {
    const { client } = browser;
    const device = this.#listen(browser, client, client);
    this.#ask(browser, device, 'request', () => client.request(whoami, null));
    await client.whenReady();
    device.sinceMs = browser.nowMs;
  }

  async member(leaf: Member): Promise<void> {
    if (leaf instanceof Server) return;
    const { app } = this;
    const { cluster } = leaf;
    const device = this.#listen(leaf, cluster, createChannels(cluster));
    device.owner = device.user;
    const ring = createRing(cluster, { tag: TAG });
    this.#ask(leaf, device, 'request', () => cluster.request(app.pick(app.servers).cluster.id, whoami, null));
    this.#ask(leaf, device, 'ring request', () => ring.request(app.random.uint32(), whoamiLater, null));
    await cluster.join();
    device.sinceMs = leaf.nowMs;
  }

  #listen(browser: Process, connection: Device['connection'], notices: Pick<Channels, 'on'>): Device {
    const { app } = this;
    const { name } = browser;
    const device: Device = {
      session: USERS[0],
      user: USERS[0],
      lastUser: USERS[0],
      loginMs: 0,
      sinceMs: Infinity,
      received: new Set(),
      connection,
    };
    this.#devices.set(browser, device);
    notices.on(notice, ({ data: { to, id } }) => {
      if (to !== device.user) app.fail(`${name} got a notice for ${to} as ${device.user}`);
      if (device.received.has(id)) app.fail(`${name} got notice ${id} twice`);
      device.received.add(id);
    });
    notices.on('gap', () => {
      device.sinceMs = browser.nowMs;
    });
    return device;
  }

  #ask(browser: Process, device: Device, what: string, request: () => Promise<string | undefined>): void {
    browser.repeat(what, 200, async () => {
      const { lastUser: user } = device;
      const refusedByMs = device.user ? Infinity : browser.nowMs + REFUSAL_MS;
      const seen = await request();
      if (seen !== user) this.app.fail(`a ${what} of ${user} on ${browser.name} ran as ${seen}`);
      if (device.loginMs > refusedByMs) this.app.fail(`a ${what} on ${browser.name} outlived a logout`);
    });
  }

  /**
   * Changes the user of a device; `undefined` logs out.
   * @param server - disconnects the former user. Applications may forget that.
   */
  async change(browser: Process, session: string | undefined, server?: Server): Promise<void> {
    const device = this.#devices.get(browser) as Device;
    const user = !device.owner || device.owner === session ? session : undefined;
    const former = device.user;
    this.app.log(`${browser.name} changes from ${former} to ${session}`);
    if (former && server) {
      device.session = undefined;
      await server.run(() => server.gateway?.disconnect({ user: former }));
    }
    await browser.run(async () => {
      this.#check(browser, device, browser.nowMs - 1500);
      if (user && !device.user) device.loginMs = browser.nowMs;
      device.session = session;
      device.user = user;
      device.lastUser = user ?? device.lastUser;
      // The new user's notices count from the end of the call. The same user's are never interrupted.
      if (user !== former) device.sinceMs = Infinity;
      const isAdmitted = await device.connection.reconnect().then(
        () => true,
        () => false,
      );
      if (isAdmitted !== !!user) this.app.fail(`reconnect() of ${user} on ${browser.name}: admitted is ${isAdmitted}`);
      if (user !== former) device.sinceMs = browser.nowMs;
    });
  }

  #check({ name }: Process, { user, sinceMs, received }: Device, untilMs: number): void {
    for (const { to, id, atMs } of this.#sent) {
      if (to === user && atMs > sinceMs && atMs < untilMs && !received.has(id))
        this.app.fail(`${name} missed notice ${id} for ${to}, sent at ${Math.round(atMs)} ms, without a gap`);
    }
  }

  verify(): void {
    for (const [browser, device] of this.#devices) {
      if (device.received.size === 0) this.app.fail(`${browser.name} got no notice`);
      this.#check(browser, device, Infinity);
    }
  }
}
