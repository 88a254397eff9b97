/** Admission, identity and limits of leaves: real sessions on in-memory sockets, with hostile peers. */
import { afterEach, expect, test } from 'vitest';
import { idOfProof, provableId, uuidV7 } from '../../src/cluster/uuid.js';
import type { ConnectionLimits } from '../../src/gateway/admission.js';
import type { NativePacket } from '../../src/wire/packet.js';
import { failing } from '../support/cluster-harness.js';
import { attached, closeAll, gatewayWith, message, Stranger, soon } from './stranger.js';

afterEach(closeAll);

test('taking over an id in use requires its proof', async () => {
  const { gateway, member } = await gatewayWith();
  const { id, proof } = provableId();
  expect(idOfProof(proof)).toBe(id);
  const owner = new Stranger(gateway);
  owner.attach(id, proof);
  await soon(() => expect(owner.welcome).toBe(id));
  const [thief, guesser, impostor] = [new Stranger(gateway), new Stranger(gateway), new Stranger(gateway)];
  thief.attach(id);
  guesser.attach(id, new Uint8Array(16));
  impostor.attach(id, proof, '', uuidV7());
  await soon(() => expect([thief, guesser, impostor].map(({ closed }) => closed)).toEqual([4003, 4003, 4003]));
  expect(owner.closed).toBeUndefined();
  const again = new Stranger(gateway);
  again.attach(id, proof);
  await soon(() => expect(again.welcome).toBe(id));
  await soon(() => expect(owner.closed).toBe(4010));
  expect(gateway.leaves).toBe(1);
  const self = new Stranger(gateway);
  self.attach(member.id);
  await soon(() => expect(self.closed).toBe(4003));
});

test('a leave message is exempt from the rate limit', async () => {
  const { gateway, member } = await gatewayWith({ limits: { messagesPerS: 20 } });
  const { leaf, id } = await attached(gateway);
  for (let i = 0; i < 100; i++) leaf.say(message(id, member.id));
  leaf.say({ type: 'bye', from: id, why: 'left', reason: '' });
  await soon(() => expect(member.member(id)?.state).toBe('leaving'));
  expect(member.stats().leafOverRate).toBeGreaterThan(0);
});

test('limit violations are counted, then disconnect the leaf', async () => {
  const limits: Partial<ConnectionLimits> = {
    types: [128],
    payloadBytesMax: 100,
    metadataBytesMax: 50,
    messagesPerS: 20,
  };
  const { gateway, member } = await gatewayWith({ limits });
  const { leaf, id } = await attached(gateway);
  member.on('message', () => {});
  leaf.say(message(id, member.id, 101));
  leaf.say(message(id, member.id, 1, 129));
  leaf.say({ ...message(id, member.id, 1, 129), type: 'request' } as NativePacket);
  await soon(() => expect(member.stats()).toMatchObject({ leafOverSize: 1, leafNotAllowed: 2 }));
  await soon(() => expect(leaf.got.some((one) => one.type === 'reply' && one.status === 'refused')).toBe(true));
  expect(member.stats().messagesDelivered).toBe(0);
  for (let i = 0; i < 700; i++) leaf.say(message(id, member.id));
  await soon(() => expect(leaf.closed).toBe(4029));
  expect(leaf.bye).toContain('abusive');
  expect(member.stats().leafOverRate).toBeGreaterThan(400);
  expect(member.member(id)?.state).toBe('leaving');
});

test('a throwing policy.send denies and is counted', async () => {
  const { gateway, member } = await gatewayWith({ policy: { send: failing('no opinion') } });
  const { leaf, id } = await attached(gateway);
  leaf.say(message(id, member.id));
  await soon(() => expect(member.stats()).toMatchObject({ policiesFailed: 1, leafNotAllowed: 1 }));
});

test('forbidden packets are dropped and counted without a disconnect', async () => {
  const { gateway, member } = await gatewayWith();
  const id = uuidV7();
  const leaf = new Stranger(gateway);
  leaf.bytes(new Uint8Array([1, 0, 255]));
  leaf.attach(id);
  leaf.attach(uuidV7());
  await soon(() => expect(leaf.welcome).toBe(id));
  leaf.attach(uuidV7());
  leaf.say(message(member.id, member.id));
  leaf.say({ type: 'news', from: id, news: [] });
  await soon(() => expect(member.stats()).toMatchObject({ leafFramesMalformed: 1, leafPacketsEarly: 1 }));
  await soon(() => expect(member.stats().leafPacketsRefused).toBe(3));
  expect(member.stats().members).toBe(2);
  expect(leaf.closed).toBeUndefined();
});

test('a message before admission closes the connection', async () => {
  const { gateway, member } = await gatewayWith();
  const stranger = new Stranger(gateway);
  stranger.say(message(uuidV7(), member.id));
  await soon(() => expect(stranger.closed).toBe(4003));
  expect(member.stats().members).toBe(1);
});

test('close code 1001 counts as a leave only in Firefox', async () => {
  const { gateway, member } = await gatewayWith();
  const cases = [
    ['Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0', 1001, 'leaving'],
    ['Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0', 1000, 'suspect'],
    ['Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/156.0.0.0 Safari/537.36', 1001, 'suspect'],
  ] as const;
  for (const [browser, code, state] of cases) {
    const { leaf, id } = await attached(gateway, { 'user-agent': browser });
    leaf.say({ type: 'ping', seq: 1, from: id, news: [] });
    leaf.end(code);
    await soon(() => expect(member.member(id)?.state).toBe(state));
  }
});

test('a page that closes right after admission has left', async () => {
  const { gateway, member } = await gatewayWith();
  const id = uuidV7();
  const leaf = new Stranger(gateway);
  leaf.attach(id);
  await soon(() => expect(member.member(id)?.state).toBe('alive'));
  leaf.end(1006);
  await soon(() => expect(member.member(id)?.state).toBe('leaving'));
});
