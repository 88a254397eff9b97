/**
 * Users log in and out on shared devices, while servers send each of them numbered notices. A device gets only the
 * notices of its user, and misses none without a `gap`. A response is always for the user who made the request.
 */
import { defineMessage, defineRequest } from '../../../../src/index.js';
import type { Application, Browser, Server, Workload } from '../application.js';

const notice = defineMessage<{ to: string; id: number }>('notice');
const whoami = defineRequest<null, string | undefined>('whoami');
export const USERS = ['ada', 'ben'];

interface Device {
  /** The user of its session, as the server sees it. */
  session: string | undefined;
  /** The user at its latest `reconnect()`, as the page sees it. */
  user: string | undefined;
  /** No notice to its user may be missing from this time on. */
  sinceMs: number;
  readonly received: Set<number>;
}

export class Logins implements Workload {
  readonly expose = [notice, whoami];
  readonly gatewayOptions: Workload['gatewayOptions'] & {} = {
    // The ticket is the name of the device, and stands for its cookie.
    authorize: ({ ticket }) => {
      const user = [...this.#devices].find(([{ name }]) => name === ticket)?.[1].session;
      return user ? { user } : 'please log in';
    },
  };
  readonly #devices = new Map<Browser, Device>();
  readonly #sent: { to: string; id: number; atMs: number }[] = [];
  #last = 0;

  constructor(private readonly app: Application) {}

  server(server: Server): void {
    server.cluster.handle(whoami, ({ from }) => from.user);
    server.repeat('notify', 100, async () => {
      const one = { to: USERS[++this.#last % USERS.length] as string, id: this.#last, atMs: server.nowMs };
      await server.channels.sendToUser(one.to, notice, one);
      this.#sent.push(one);
    });
  }

  async client(browser: Browser): Promise<void> {
    const { app } = this;
    const { client, name } = browser;
    const device: Device = { session: USERS[0], user: USERS[0], sinceMs: Infinity, received: new Set() };
    this.#devices.set(browser, device);
    client.on(notice, ({ data: { to, id } }) => {
      if (to !== device.user) app.fail(`${name} got a notice for ${to} as ${device.user}`);
      if (device.received.has(id)) app.fail(`${name} got notice ${id} twice`);
      device.received.add(id);
    });
    client.on('gap', () => {
      device.sinceMs = browser.nowMs;
    });
    browser.repeat('whoami', 200, async () => {
      const { user } = device;
      const seen = await client.request(whoami, null);
      if (seen !== user) app.fail(`a request of ${user} on ${name} ran as ${seen}`);
    });
    await client.whenReady();
    device.sinceMs = browser.nowMs;
  }

  /**
   * Changes the user of a device; `undefined` logs out.
   * @param server - disconnects the former user. Applications may forget that.
   */
  async change(browser: Browser, user: string | undefined, server?: Server): Promise<void> {
    const device = this.#devices.get(browser) as Device;
    const former = device.session;
    this.app.log(`${browser.name} changes from ${former} to ${user}`);
    if (former && server) {
      device.session = undefined;
      await server.run(() => server.gateway?.disconnect({ user: former }));
    }
    await browser.run(async () => {
      this.#check(browser, device, browser.nowMs - 1500);
      device.session = device.user = user;
      // The new user's notices count from the end of the call. The same user's are never interrupted.
      if (user !== former) device.sinceMs = Infinity;
      const isAdmitted = await browser.client.reconnect().then(
        () => true,
        () => false,
      );
      if (isAdmitted !== !!user) this.app.fail(`reconnect() of ${user} on ${browser.name}: admitted is ${isAdmitted}`);
      if (user !== former) device.sinceMs = browser.nowMs;
    });
  }

  #check({ name }: Browser, { user, sinceMs, received }: Device, untilMs: number): void {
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
