/**
 * Address claims over in-memory WebSockets. An unauthenticated peer that claims a member's address must not receive
 * that member's traffic.
 */
import { afterEach, expect, test, vi } from 'vitest';
import { secretbox } from '../../../src/cipher/secretbox.js';
import { type Cluster, createCluster, defineRequest } from '../../../src/index.js';
import { type WebSocketTransport, webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { messagesOf, PairSocket } from '../../support/socket-pair.js';

const KEY = new Uint8Array(32).fill(7);
const echo = defineRequest<number, number>(130);

const servers = new Map<string, WebSocketTransport>();
/** The opened connections, with the binary frames that the dialling side sent. */
const dialled: { url: string; frames: Uint8Array<ArrayBuffer>[] }[] = [];
const open: Cluster[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((member) => member.close()));
  servers.clear();
  dialled.length = 0;
});

/** Connects to the member with a URL; nobody listens elsewhere. */
class Client extends PairSocket {
  readonly frames: Uint8Array<ArrayBuffer>[] = [];

  constructor(url: string) {
    super();
    dialled.push({ url, frames: this.frames });
    const server = servers.get(url);
    const theirs = new PairSocket();
    queueMicrotask(() => {
      if (!server) return this.ended(1006, 'nobody listens');
      [this.peer, theirs.peer] = [theirs, this];
      theirs.opened('');
      server.accept(theirs);
      this.opened('');
    });
  }

  override send(data: string | Uint8Array<ArrayBuffer>): void {
    if (typeof data !== 'string') this.frames.push(data.slice());
    super.send(data);
  }
}

/** @param isReachable - whether others can dial it. */
async function start(name: string, isReachable = true): Promise<Cluster> {
  const url = `ws://${name}/`;
  const transport = webSocketTransport({ advertise: url, WebSocket: Client });
  if (isReachable) servers.set(url, transport);
  const member = await createCluster({ transport, preset: 'local', cipher: secretbox([KEY]), metadata: { name } });
  open.push(member);
  member.handle(echo, ({ data }) => data);
  return member;
}

const alive = (member: Cluster) => member.members().filter(({ state }) => state === 'alive').length;

async function together(count: number): Promise<Cluster[]> {
  const members: Cluster[] = [];
  for (let n = 0; n < count; n++) members.push(await start(`m${n}`));
  for (const member of members.slice(1)) await member.join((members[0] as Cluster).address);
  await vi.waitFor(() => expect(members.map(alive)).toEqual(members.map(() => count)), 5_000);
  return members;
}

/** Sends a request between all pairs. @returns how many got a response. */
async function answered(members: readonly Cluster[]): Promise<string> {
  const pairs = members.flatMap((from) => members.filter((to) => to !== from).map((to) => [from, to] as const));
  const asked = pairs.map(([from, to]) => from.request(to.id, echo, 1, { timeoutMs: 2_000 }));
  const answers = await Promise.allSettled(asked);
  return `${answers.filter(({ status }) => status === 'fulfilled').length} of ${pairs.length}`;
}

/** Connects to a member as an unauthenticated peer, claims an address, and sends frames. */
async function claim(at: Cluster, address: string, frames: readonly Uint8Array<ArrayBuffer>[] = []): Promise<Client> {
  const stranger = new Client(at.address);
  await new Promise((resolve) => stranger.addEventListener('open', resolve));
  stranger.send(`isogossip 1 ${address}`);
  for (const frame of frames) stranger.send(frame);
  return stranger;
}

test("a peer that claims every member's address changes nothing", async () => {
  const members = await together(5);
  expect(await answered(members)).toBe('20 of 20');
  const strangers: Client[] = [];
  for (const at of members) {
    for (const of of members) if (of !== at) strangers.push(await claim(at, of.address, [new Uint8Array(40)]));
  }
  expect(await answered(members)).toBe('20 of 20');
  // Its disconnect changes nothing either.
  for (const stranger of strangers) stranger.terminate();
  expect(await answered(members)).toBe('20 of 20');
  expect(members.map(alive)).toEqual([5, 5, 5, 5, 5]);
});

test("a peer that replays a member's frames changes nothing", async () => {
  const [a, b] = (await together(2)) as [Cluster, Cluster];
  const recorded = dialled.filter(({ url }) => url === a.address).flatMap(({ frames }) => frames);
  expect(recorded.length).toBeGreaterThan(2);
  const heard = messagesOf(await claim(a, b.address, recorded));
  expect(await a.request(b.id, echo, 1, { timeoutMs: 3_000 })).toBe(1);
  // It received only the verifying ping.
  expect(heard).toHaveLength(1);
});

test('an undialable member is reached over its own connections', async () => {
  const hub = await start('hub');
  const behind = await start('behind', false);
  expect(await behind.join(hub.address)).toBe(1);
  await vi.waitFor(() => expect([alive(hub), alive(behind)]).toEqual([2, 2]), 5_000);
  expect(await answered([hub, behind])).toBe('2 of 2');
  expect(dialled.filter(({ url }) => url === hub.address)).toHaveLength(1);
});
