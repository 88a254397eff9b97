/** A call that is sent later has the data as it was at the call. */
import { expect, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import { Harness } from '../../support/cluster-harness.js';

interface Batch {
  lines: number[];
  bytes: Uint8Array;
}

const note = defineMessage<Batch>('note');
const save = defineRequest<Batch, number>('save');
const batch = (): Batch => ({ lines: [1, 2], bytes: Uint8Array.of(3) });

/** Makes each kind of call, changes the data, and checks what the server gets. */
async function callAndChange(h: Harness, from: Cluster, server: Cluster): Promise<void> {
  const got: Batch[] = [];
  server.on(note, ({ data }) => got.push(data));
  server.handle(save, ({ data }) => got.push(data));
  const data = batch();
  const calls = [from.broadcast(note, data), from.send(server.id, note, data), from.request(server.id, save, data)];
  from.setMetadata({ data });
  data.lines.length = 0;
  data.bytes.fill(0);
  await h.within(Promise.all(calls), 5000);
  await h.clock.advance(3000);
  expect([...got, server.member(from.id)?.metadata.data]).toEqual(Array(4).fill(batch()));
}

test('during the first join of a server', async () => {
  const h = new Harness();
  const server = await h.member();
  await callAndChange(h, await h.member({ join: 'm0' }), server);
});

test.each(['first connection', 'reconnect'])("during a leaf's %s", async (when) => {
  const h = new Harness();
  const server = await h.member();
  const url = 'wss://a/';
  const gateway = await createGateway(server, {
    authorize: () => true,
    url,
    expose: [{ message: note, broadcast: true, direct: true }, save],
  });
  const leaf = await h.leaf(new Map([[url, gateway]]));
  if (when === 'reconnect') {
    await h.within(leaf.join(), 5000);
    void leaf.reconnect();
  }
  expect(leaf.status).not.toBe('connected');
  await callAndChange(h, leaf, server);
});
