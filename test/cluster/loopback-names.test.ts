/** Host names in `bind` and `advertise` that mean loopback. No socket is opened. */
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { expect, onTestFinished, test, vi } from 'vitest';
import { checkLoopbackNames } from '../../src/cluster/loopback-names.node.js';
import { createCluster } from '../../src/index.node.js';
import { httpTransport } from '../../src/transport/http/http.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import type { Resolver } from '../../src/transport/resolver.js';
import { several } from '../../src/transport/several.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';

const HOSTS: Record<string, string[]> = { web1: ['127.0.1.1'], web2: ['203.0.113.2'], web3: ['203.0.113.3'] };
const resolver: Resolver = {
  lookupIp: async (host) => HOSTS[host] ?? [],
  lookupSrv: async () => [{ host: 'web2', port: 1, priority: 0, weight: 0 }],
};
const sockets = (bind: string, advertise?: string) => socketTransport({ bind, advertise, resolver });
const http = (bind: string) => httpTransport({ listen: httpListener({ bind }), resolver });
const webSockets = (bind: string) => webSocketTransport({ listen: webSocketListener({ bind }), resolver });
const BIND = /^bind: the name web1 means loopback \(127\.0\.1\.1\) on this host, so the seed \S+ cannot reach/;
const LOCALHOST = /: the name localhost means loopback, so/;

test.each([
  ['a bound name', sockets('web1:7946'), 'web1,web2', BIND],
  ['an IP address as seed', sockets('web1:7946'), '203.0.113.2:7946', BIND],
  ['an SRV seed', sockets('web1:7946'), 'srv+_shop._tcp.example', BIND],
  ['another advertised address', sockets('web1:7946', '203.0.113.1'), 'web2', BIND],
  ['HTTP', http('web1:7946'), 'http://web2:7946', BIND],
  ['WebSocket', webSockets('web1:7946'), 'srv+ws://web2', BIND],
  ['bound localhost', sockets('localhost:7946'), 'web2', LOCALHOST],
  ['advertised localhost', sockets(':7946', 'localhost'), 'web2', LOCALHOST],
  ['an advertised URL', webSocketTransport({ advertise: 'ws://localhost:1', resolver }), 'ws://web2', LOCALHOST],
])('the start fails with %s', async (_, transport, join, message) => {
  await expect(createCluster({ transport, join })).rejects.toMatchObject({
    code: 'ERR_ADDRESS',
    message: expect.stringMatching(message),
  });
});

test.each([
  ['members of one host', sockets('web1:7946'), 'web1:7947, localhost:7948, :7949'],
  ['no seeds', sockets('web1:7946'), undefined],
  ['an unknown seed', sockets('web1:7946'), 'later'],
  ['a name beyond loopback', sockets('web3:7946'), 'web2'],
  ['a loopback IP address', sockets('127.0.0.1:7946'), 'web2'],
  ['a name that other hosts resolve', sockets(':7946', 'web1'), 'web2'],
  ['a proxy in front of localhost', sockets('localhost:7946', 'web3'), 'web2'],
  ['a proxy under the name of this host', sockets('127.0.0.1:3000', 'web1:443'), 'web2'],
  ['wildcard seeds', sockets('localhost:7946'), '0.0.0.0:7947,[::]:7948'],
  ['a second transport', several([sockets('web1:7946'), webSockets('web3:80')]), 'ws://web2'],
])('the check accepts %s', async (_, transport, join) => {
  await expect(checkLoopbackNames(transport, join)).resolves.toBeUndefined();
});

test("a seed at this host's address needs a loopback name", async () => {
  const eth0 = [{ address: '203.0.113.1' } as os.NetworkInterfaceInfo];
  const spy = vi.spyOn(os, 'networkInterfaces').mockReturnValue({ eth0 });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  await expect(checkLoopbackNames(sockets('localhost:7946'), '203.0.113.1:7947')).resolves.toBeUndefined();
  await expect(checkLoopbackNames(sockets('localhost:7946'), '203.0.113.1:7947,web2')).rejects.toThrow(LOCALHOST);
  await expect(checkLoopbackNames(sockets('web1:7946'), '203.0.113.1:7946')).rejects.toThrow(BIND);
  HOSTS.mac = ['127.0.0.1', '203.0.113.1'];
  await expect(checkLoopbackNames(sockets('mac:7946'), 'mac:7947')).resolves.toBeUndefined();
  HOSTS.fleet = ['127.0.0.1', '203.0.113.2'];
  await expect(checkLoopbackNames(sockets('web1:7946'), 'fleet')).rejects.toThrow(BIND);
});
