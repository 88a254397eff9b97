/** Transport and listener options as people type and paste them. They work like clean input, or give an error that names the fix. */
import { assert, describe, expect, test } from 'vitest';
import { httpTransport } from '../../src/transport/http/http.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import { systemResolver } from '../../src/transport/resolver.node.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import type { Transport } from '../../src/transport/transport.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { createFakeHost } from '../support/contract/fake-host.js';

const bind = '127.0.0.1:0';

async function started(transport: Transport) {
  const host = createFakeHost();
  const address = await transport.start(host);
  return { address, host, transport, [Symbol.asyncDispose]: () => transport.close() };
}

const SHARED = { reliable: true, connection: 'shared' } as const;

test('ignores white space and byte-order marks around addresses', async () => {
  await using a = await started(socketTransport({ bind: ' 127.0.0.1:0\r\n', advertise: '\uFEFFme.test:7000 ' }));
  assert.equal(a.address, 'me.test:7000');
  await using b = await started(
    webSocketTransport({ listen: webSocketListener({ bind: ` ${bind} ` }), advertise: 'wss://me.test/g\n' }),
  );
  assert.equal(b.address, 'wss://me.test/g');
  await using c = await started(httpTransport({ advertise: ' https://me.test/g ' }));
  assert.equal(c.address, 'https://me.test/g');
  const urls = [' wss://a/g ', new URL('wss://b/g') as never, '', 'wss://c/g,wss://d/g'];
  assert.deepEqual(webSocketTransport({ gateways: urls }).gateways?.urls, [
    'wss://a/g',
    'wss://b/g',
    'wss://c/g',
    'wss://d/g',
  ]);
});

test.each(['/a b', '/größe', '/gossip?x=1', ' /gossip'])(
  'a member with the path %j is reached at the address it reports',
  async (path) => {
    const kinds = [
      () => webSocketTransport({ listen: webSocketListener({ bind, path }) }),
      () => httpTransport({ listen: httpListener({ bind }), path }),
    ];
    for (const make of kinds) {
      await using a = await started(make());
      await using b = await started(make());
      assert.notInclude(b.address, ' ');
      await a.transport.send(b.address, new Uint8Array([1, 2, 3]), SHARED);
      await b.host.until(() => b.host.received.length === 1, 'the frame');
    }
  },
);

describe('an error names the option and the fix', () => {
  const cases: [make: () => unknown, message: string][] = [
    [
      () => httpTransport({ advertise: 'https://a/', bearer: 'x' } as object),
      'option bearer is unknown; did you mean bearerToken?',
    ],
    [
      () => httpTransport({ advertise: 'https://a/', token: 'x' } as object),
      'option token is unknown; did you mean bearerToken?',
    ],
    [
      () => socketTransport({ bind, advertize: 'a:1' } as never),
      'option advertize is unknown; did you mean advertise?',
    ],
    [
      () => webSocketTransport({ gateway: ['wss://a/'] } as object),
      'option gateway is unknown; did you mean gateways?',
    ],
    [() => webSocketListener({ bind, paths: '/' } as never), 'option paths is unknown; did you mean path?'],
    [() => httpListener({ bind, tsl: {} } as never), 'option tsl is unknown; valid names: bind, tls, '],
    [
      () => httpListener({ bind, tls: { key: 'k', certificate: 'c' } as never }),
      'option tls.certificate is unknown; did you mean cert? Valid names: key, cert',
    ],
    [() => socketTransport({ bind, advertise: 8000 as never }), 'option advertise is 8000; it must be an address'],
    [() => socketTransport({ bind: '' }), 'option bind is the string ""; it must be an address'],
    [() => socketTransport({ bind, advertise: '' }), 'option advertise is the string ""; it must be an address'],
    [
      () => socketTransport({ bind, defaultPort: '8000' as never }),
      'option defaultPort is the string "8000"; it must be a number',
    ],
    [
      () => socketTransport({ bind, timeoutMs: '500' as never }),
      'option timeoutMs is the string "500"; it must be a number above 0',
    ],
    [
      () => webSocketTransport({ advertise: 'wss://a/', idleTimeoutMs: '5' as never }),
      'option idleTimeoutMs is the string "5"',
    ],
    [
      () => systemResolver({ servers: '127.0.0.1' as never }),
      'option servers is the string "127.0.0.1"; it must be an array of strings',
    ],
    [
      () => webSocketListener({ bind, path: '/a#b' }),
      'option path is "/a#b"; it must begin with / and contain no #, such as /gossip',
    ],
    [() => httpTransport({ advertise: 'https://a/', path: 'gossip' }), 'option path is "gossip"; it must begin with /'],
  ];
  test.each(cases.map(([make, message]) => [message, make] as const))('%s', (message, make) => {
    expect(make).toThrow(message);
  });

  test('of the path of a key in place of the key', async () => {
    const tls = { key: '/etc/key.pem', cert: '/etc/cert.pem' };
    for (const transport of [
      httpTransport({ listen: httpListener({ bind, tls }) }),
      webSocketTransport({ listen: webSocketListener({ bind, tls }) }),
    ]) {
      const error = {
        code: 'ERR_OPTION',
        message: expect.stringContaining('option tls: key and cert must be a matching pair'),
      };
      await expect(started(transport)).rejects.toMatchObject(error);
    }
  });

  test('of an IPv6 address and its port without brackets', async () => {
    await using a = await started(socketTransport({ bind }));
    const send = (address: string) => a.transport.send(address, new Uint8Array([1, 2]), SHARED);
    await expect(send('::1:7106')).rejects.toThrow('it has no port; write [::1]:7106, or [::1:7106]:PORT');
    await expect(started(socketTransport({ bind: '::1:7111' }))).rejects.toThrow(
      /cannot bind .*; write \[::1\]:7111, or /,
    );
  });

  test('of a URL for sockets', async () => {
    await using a = await started(socketTransport({ bind }));
    const send = (address: string) => a.transport.send(address, new Uint8Array([1, 2]), SHARED);
    await expect(send('wss://a/gossip')).rejects.toThrow(
      'for URLs use webSocketTransport(), or --transport ws in the CLI',
    );
    await expect(send('https://a/gossip')).rejects.toThrow(
      'for URLs use httpTransport(), or --transport http in the CLI',
    );
  });
});
