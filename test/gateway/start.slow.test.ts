/** Starting and closing a gateway: invalid options, cleanup after a failure, and Bun's server. */
import { afterEach, expect, test } from 'vitest';
import { uuidV7 } from '../../src/cluster/uuid.js';
import { createGateway, type GatewayOptions, type WebSocketAcceptor } from '../../src/gateway/gateway.js';
import { bunWebSockets } from '../../src/transport/websocket/bun.js';
import type { WebSocketLike } from '../../src/transport/websocket/connection.js';
import type { WebSocketListenFunction } from '../../src/transport/websocket/websocket.js';
import { recorder } from '../support/cluster-harness.js';
import { socketPair } from '../support/socket-pair.js';
import { TRUSTING } from '../support/trusting.js';
import { admitted, attached, closeAll, gatewayWith, memberWith, Stranger, soon } from './stranger.js';

afterEach(closeAll);

/** A listener that starts when `begin` is called. */
function listener() {
  const state = { open: 0, closed: 0 };
  let begin = () => {};
  const allowed = new Promise<void>((resolve) => {
    begin = resolve;
  });
  const listen: WebSocketListenFunction = async () => {
    await allowed;
    state.open++;
    return {
      url: 'wss://gateway/',
      async close() {
        state.open--;
        state.closed++;
      },
    };
  };
  return { state, begin, listen };
}

test('createGateway requires a URL or a listener', async () => {
  const member = await memberWith();
  await expect(createGateway(member)).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await createGateway(member, { ...TRUSTING, url: 'wss://gateway/' });
});

test.each([
  [{ autorize: () => false }, /^option autorize is unknown; did you mean authorize\? Valid names: url, /],
  [{ policy: { sends: () => false } }, /^option policy.sends is unknown; did you mean send\? Valid names: send, see$/],
  [{ limits: { messagePerS: 1 } }, /^option limits.messagePerS is unknown; did you mean messagesPerS\? Valid names: /],
  [{ limits: { bytesPerS: Number.NaN } }, /^option limits.bytesPerS is NaN; it must be a number above 0$/],
  [{ limits: { types: 129 } }, /^option limits.types is 129; it must be an array$/],
  [{ origins: 'https://example.org' }, /^option origins must be an array/],
  [{ origins: ['a.test'] }, /^option origins contains "a.test", which is not an origin: use the form https:\/\/host/],
  [{ resumeMs: 60_001 }, /^option resumeMs is 60001; it must be from 0 to 60000$/],
  [{ resumeMs: Number.NaN }, /^option resumeMs is NaN; it must be from 0 to 60000$/],
  [{ gatewayConnectionsMax: '10' }, /^option gatewayConnectionsMax is the string "10"; it must be a number above 0$/],
])('rejects the invalid options %j', async (options, message) => {
  const member = await memberWith();
  const starting = createGateway(member, { ...TRUSTING, url: 'wss://gateway/', ...(options as GatewayOptions) });
  await expect(starting).rejects.toMatchObject({ code: 'ERR_OPTION', message: expect.stringMatching(message) });
});

async function warningsOf(options: GatewayOptions) {
  const logger = recorder();
  await gatewayWith(options, { logger });
  return logger.lines.filter((line) => line.startsWith('warn'));
}

test.each([
  'https://*.example.org',
  'https://.example.org',
  'https://a.example.org,https://b.example.org',
  'https://a.example.org/, https://b.example.org/',
  'https://a.example.org;b.example.org',
  'https://$HOST',
  'wss://app.example.org',
  'moz-extension://*',
])('rejects the origin %s, which can never match', async (entry) => {
  const message = expect.stringContaining(`option origins contains "${entry}", which is not an origin`);
  await expect(gatewayWith({ origins: ['https://example.org', entry] })).rejects.toMatchObject({
    code: 'ERR_OPTION',
    message,
  });
});

test('accepts the origins that pages can have', async () => {
  const origins = [
    ...[' https://App.Example.org/ ', 'https://example.org/*', 'https://example.org.', 'https://bücher.example'],
    ...['http://localhost:5173', 'http://my_app:80', 'http://127.0.0.1:8000', 'http://[::1]:8000'],
    ...['capacitor://localhost', 'chrome-extension://abcdefgh', 'app://.', '*'],
  ];
  expect(await warningsOf({ expose: [], origins })).toEqual([]);
});

test.each([
  ['127.0.0.1:8000', 'wss://host[:port]/path'],
  ['http://gateway/gossip', 'ws://gateway/gossip'],
])('rejects the URL %s and suggests a fix', async (url, meant) => {
  const starting = createGateway(await memberWith(), { ...TRUSTING, url });
  await expect(starting).rejects.toMatchObject({
    code: 'ERR_ADDRESS',
    message: `cannot use the address "${url}": write ${meant}`,
  });
});

test('closing the member during startup closes the listener', async () => {
  const member = await memberWith();
  const { state, begin, listen } = listener();
  const starting = createGateway(member, { ...TRUSTING, listen });
  const refused = expect(starting).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  await member.close();
  begin();
  await refused;
  expect(state).toEqual({ open: 0, closed: 1 });
});

test('the loser of two concurrent starts closes its listener', async () => {
  const member = await memberWith();
  const [first, second] = [listener(), listener()];
  const starting = [first, second].map(({ listen }) => createGateway(member, { ...TRUSTING, listen }));
  second.begin();
  const gateway = await starting[1];
  first.begin();
  await expect(starting[0]).rejects.toMatchObject({ code: 'ERR_OPTION' });
  expect([first.state, second.state]).toEqual([
    { open: 0, closed: 1 },
    { open: 1, closed: 0 },
  ]);
  await gateway?.close();
  expect(second.state).toEqual({ open: 0, closed: 1 });
});

test("createGateway rejects with a listener's error and can be retried", async () => {
  const member = await memberWith();
  const listen: GatewayOptions['listen'] = () => Promise.reject(new Error('the port is taken'));
  await expect(createGateway(member, { ...TRUSTING, listen })).rejects.toThrow('the port is taken');
  expect((await createGateway(member, { ...TRUSTING, url: 'wss://gateway/' })).url).toBe('wss://gateway/');
});

test('a closed gateway refuses connections', async () => {
  const { gateway, member } = await gatewayWith();
  const { leaf } = await attached(gateway);
  await gateway.close();
  expect([leaf.closed, leaf.bye]).toEqual([4001, 'closing: the gateway is shutting down']);
  const late = new Stranger(gateway);
  late.attach(uuidV7());
  await soon(() => expect(late.closed).toBe(4001));
  expect(member.stats()).toMatchObject({ leavesAttached: 1, leavesRefused: 1 });
});

test('a Bun socket passes its request and subprotocol to the gateway', async () => {
  const asked: unknown[] = [];
  const { gateway } = await gatewayWith({
    authorize({ url, protocols, remoteAddress }) {
      asked.push([url?.searchParams.get('ticket'), protocols, remoteAddress]);
      return true;
    },
  });
  /** Upgrades a request, and returns Bun's handlers and socket data. */
  const upgraded = (acceptor: WebSocketAcceptor, protocols: string) => {
    const headers = { 'sec-websocket-protocol': protocols };
    const sockets = bunWebSockets(acceptor);
    let data = {};
    sockets.upgrade(new Request('http://gateway/?ticket=in-url', { headers }), {
      upgrade(_request, how) {
        data = how.data;
        return true;
      },
      requestIP: () => ({ address: '192.0.2.1' }),
    });
    return { ...sockets.websocket, data };
  };
  /** A mock of Bun's server socket. */
  const bunSocket = (socket: WebSocketLike, data: object) => ({
    data,
    readyState: 1,
    send(bytes: string | Uint8Array<ArrayBuffer>) {
      socket.send(bytes);
      return bytes.length;
    },
    close: (code?: number, reason?: string) => socket.close(code, reason),
    terminate() {},
    getBufferedAmount: () => 0,
  });

  const leaf = new Stranger({
    accept(socket) {
      const { data, open, message } = upgraded(gateway, 'isogossip, ticket.x');
      const theirs = bunSocket(socket, data);
      open(theirs);
      socket.addEventListener('message', (event) => message(theirs, event.data as string | ArrayBuffer));
    },
  });
  leaf.attach(uuidV7());
  await admitted(leaf);
  expect(asked).toEqual([['in-url', ['isogossip', 'ticket.x'], '192.0.2.1']]);

  // Shared tabs are recognized by the subprotocol that they offer first.
  const accepted: unknown[] = [];
  const { data, open } = upgraded(
    { accept: ({ protocol }) => void accepted.push(protocol) },
    'isogossip.mux, ticket.x',
  );
  open(bunSocket(socketPair()[0], data));
  expect(accepted).toEqual(['isogossip.mux']);
});
