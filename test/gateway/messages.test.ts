/** A gateway's errors and logs for common mistakes and ordinary events. */
import { afterEach, expect, test } from 'vitest';
import { chat, clientWorld } from '../client/world.js';
import { code, recorder } from '../support/cluster-harness.js';
import { closeAll, gatewayWith, Stranger } from './stranger.js';

afterEach(closeAll);

test('a refused origin names the Host header', async () => {
  const logger = recorder();
  const { gateway } = await gatewayWith({ expose: [] }, { logger });
  new Stranger(gateway, { origin: 'https://app.test', host: 'backend:3000' });
  await expect.poll(() => JSON.stringify(logger)).toMatch(/Host header \W+backend:3000.*proxy/);
});

test('a payload that is too large names connectionLimits', async () => {
  const w = await clientWorld(1, { limits: { payloadBytesMax: 100 } });
  const published = w.client('ada').publish('room', chat, 'x'.repeat(200));
  await expect(w.wait(published)).rejects.toEqual(code('ERR_TOO_LARGE', /connectionLimits/));
});

test('logged-out visitors and a shutdown cause no warning', async () => {
  const warnings: unknown[] = [];
  const warn = (...line: unknown[]) => void warnings.push(line);
  const logger = { debug() {}, info() {}, warn, error: warn };
  const w = await clientWorld(1, { authorizeChannel: (_, channel) => channel === 'lobby' }, { logger });
  const [server] = w.servers;
  await expect(w.wait(w.client('').whenReady())).rejects.toEqual(code('ERR_REFUSED'));
  await expect(w.wait(w.client('guest').subscribe('private'))).rejects.toEqual(code('ERR_REFUSED'));
  const gone = w.client('ada');
  await w.wait(gone.subscribe('lobby'));
  gone.route.socket.terminate();
  await w.h.clock.advance(2000);
  // The load balancer still sends it the browsers that it asks to move.
  await w.wait(server.cluster.leave(), 20_000);
  expect(warnings).toEqual([]);
});
