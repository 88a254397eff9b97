/** Applications whose callbacks are slow or fail. `simulate` also checks all guarantees, and the recovery. */
import { expect } from 'vitest';
import type { GatewayInput } from '../../../src/gateway/gateway.js';
import { seeded } from '../../support/sim/seeded.js';
import { type Application, type Server, sleep } from './application.js';
import { crash, leave } from './conditions.js';
import { Database, viewers } from './database.js';
import { simulate } from './simulate.js';
import { ChannelTraffic } from './workloads/channels.js';

const each = seeded();

const STORMS = [
  { name: 'authorizeChannel', browsers: 20, channels: 10, perS: 4, asksInAuthorize: false, usesSignal: false },
  { name: 'both checks', browsers: 90, channels: 2, perS: 10, asksInAuthorize: true, usesSignal: true },
];

for (const { name, browsers, channels, perS, asksInAuthorize, usesSignal } of STORMS) {
  for (const fault of ['crash', 'deploy']) {
    each(`a storm of ${name} ends in time after a ${fault}`, 3, async (seed) => {
      let app: Application;
      const database = new Database(() => app.nowMs);
      const Viewers = viewers(channels);
      const gateway: GatewayInput = {
        async authorize({ ticket, signal }) {
          if (asksInAuthorize) await database.query(usesSignal ? signal : undefined);
          return { user: ticket };
        },
        authorizeChannel: ({ signal }) => database.query(usesSignal ? signal : undefined).then(() => true),
      };
      const faults = async () => {
        // The browsers are all at the first server, because the second one is not in the load balancer yet.
        const [old, next] = app.servers as [Server, Server];
        const { gateway } = next;
        next.gateway = undefined;
        for (let n = 0; n < browsers; n++) n % 10 === 0 ? app.addLeaf() : app.addClient();
        await app.workload(Viewers).live(app.nowMs);
        next.gateway = gateway;
        database.queryMs = 1000 / perS;
        const startMs = app.nowMs;
        await (fault === 'crash' ? crash(app, old) : leave(app, old));
        await app.workload(Viewers).live(app.nowMs);
        const needed = browsers * (channels + Number(asksInAuthorize));
        expect(app.nowMs - startMs).toBeLessThan(1.5 * needed * database.queryMs);
        // A call of `authorize` is repeated if its browser has given up meanwhile.
        if (!asksInAuthorize) expect(database.queries).toBe(needed);
        for (const browser of [...app.browsers, ...app.leaves]) browser.kill();
      };
      const prepare = (given: Application) => {
        app = given;
      };
      await simulate(seed, faults, { servers: 2, clients: 0, leaves: 0, workloads: [Viewers], gateway, prepare });
    });
  }
}

/** What a callback does at its next call. */
const FAULTS = {
  'throws once': () => Promise.reject(new Error('the database has closed the connection')),
  'takes 11 s once': () => sleep(11_000),
  'hangs once': () => new Promise(() => {}),
};

for (const callback of ['authorize', 'authorizeChannel', 'onPublish']) {
  for (const [what, fault] of Object.entries(FAULTS)) {
    each(`browsers recover when ${callback} ${what}`, 3, async (seed) => {
      /** The users whose next call meets the fault. */
      const victims = new Set<unknown>();
      const call = async (name: string, user: unknown) => name === callback && victims.delete(user) && fault();
      const gateway: GatewayInput = {
        authorize: ({ ticket }) => call('authorize', ticket).then(() => ({ user: ticket })),
        authorizeChannel: ({ user }) => call('authorizeChannel', user).then(() => true),
        onPublish: ({ from }) => call('onPublish', from.user).then(() => {}),
      };
      const faults = async (app: Application) => {
        const browsers = [...app.browsers, ...app.leaves];
        for (const { name } of browsers) victims.add(name);
        // The calls that are slow now return after their connection has ended.
        await app.sleep(2000);
        for (const browser of browsers) for (const socket of browser.sockets) socket.close();
        while (victims.size > 0) await app.sleep(100);
        // A call that hangs is abandoned after 30 s.
        await app.sleep(what === 'hangs once' ? 10_000 : 0);
      };
      await simulate(seed, faults, { servers: 2, workloads: [ChannelTraffic], gateway });
    });
  }
}
