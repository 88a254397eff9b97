/** Handlers do not inherit the AsyncLocalStorage values of an earlier call, through timers or sockets. */
import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { expect, onTestFinished, test } from 'vitest';
import { isolate, rememberContext } from '../../src/base/async-context.js';
import { ModuleHost } from '../../src/cluster/module-host.js';
import { createCluster, defineMessage, defineRequest } from '../../src/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';

const user = new AsyncLocalStorage<string>();
const note = defineMessage(130);
const whoAmI = defineRequest(131);

async function start() {
  const cluster = await createCluster({ transport: socketTransport({ bind: '127.0.0.1:0' }), preset: 'local' });
  onTestFinished(() => cluster.close());
  return cluster;
}

test('handlers run outside the context that opened their sockets', async () => {
  const [a, b] = await user.run('ada', () => Promise.all([start(), start()]));
  const seen: unknown[] = [];
  const record = () => void seen.push(user.getStore());
  for (const member of [a, b]) {
    for (const event of ['joined', 'status', 'change', 'metadata', 'message'] as const) member.on(event, record);
    member.handle(whoAmI, () => {
      record();
      user.enterWith('eve');
    });
  }
  await user.run('ben', async () => {
    await b.join(a.address);
    b.setMetadata({ load: 1 });
    await b.send(a.id, note, null);
    for (const _ of [1, 2]) await b.request(a.id, whoAmI, null);
    expect(user.getStore()).toBe('ben');
  });
  await a.request(b.id, whoAmI, null);
  expect(seen.length).toBeGreaterThan(8);
  expect(new Set(seen)).toEqual(new Set([undefined]));
});

test('an expiry is not reported in the context of the write', async () => {
  const store = await createStore(await start());
  const expired = new Promise((resolve) => {
    store.watch('key', ({ value }) => value === undefined && resolve(user.getStore()));
  });
  await user.run('ada', () => store.set('key', 1, { ttlMs: 20 }));
  expect(await expired).toBeUndefined();
});

test("a module's timers run outside the context that opened it", async () => {
  const { clock } = new ModuleHost(await start(), { kind: 'demo' });
  const seen = user.run('ada', () => new Promise((resolve) => clock.schedule(0, () => resolve(user.getStore()))));
  expect(await seen).toBeUndefined();
});

test('no async resource looks like an open handle to Jest', () => {
  const resources: { hasRef?(): boolean }[] = [];
  const hook = createHook({ init: (_id, _type, _trigger, resource) => void resources.push(resource) }).enable();
  isolate(() => {});
  rememberContext(new Error('failed'));
  hook.disable();
  expect(resources.map((resource) => resource.hasRef?.())).toEqual([false, false]);
});
