/** A leaf's request runs once and gets its response, whatever happens to the connection meanwhile. */
import { expect, test } from 'vitest';
import { defineRequest } from '../../src/index.js';
import type { PairSocket } from '../support/socket-pair.js';
import { gatewayWorld } from './world.js';

const double = defineRequest<number, number>(130);

test.each([
  ['request', 'the connection closes'],
  ['response', 'the connection closes'],
  ['request', 'the gateway crashes'],
  ['response', 'the gateway crashes'],
])('survives the loss of the %s when %s', async (lost, fault) => {
  const { h, a, b, gateways, leaf: start } = await gatewayWorld();
  const { leaf, link, join } = await start();
  await join();
  await h.clock.advance(1000);
  let runs = 0;
  b.handle(double, async ({ data }) => {
    runs++;
    await new Promise<void>((resolve) => h.clock.schedule(100, resolve));
    return 2 * data;
  });
  const socket = link.socket as PairSocket;
  if (lost === 'request') socket.peer?.hold();
  const response = leaf.request(b.id, double, 21);
  response.catch(() => {});
  await h.clock.advance(50);
  socket.hold();
  await h.clock.advance(150);
  if (fault === 'the gateway crashes') {
    link.to = gateways[1];
    void a.close();
  }
  socket.terminate();
  expect([await h.within(response, 2000), runs]).toEqual([42, 1]);
});
