/** Runs the server of the rooms example with the commands of its README. Two replicas stop one after the other. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createCluster, defineMessage, defineRequest } from 'isogossip';
import { createChannels } from 'isogossip/channels';
import { webSocketTransport } from 'isogossip/transport/websocket';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import WebSocket from 'ws';
import { commandsOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll } from '../../support/io/program.js';
import { SERVER, startReplica, stopReplica } from '../examples/rooms-replica.js';
import { binary } from './members-hosts.js';

afterEach(endAll);

const RUNTIMES = { node: process.execPath, bun: binary('bun/bin/bun.exe'), deno: binary('deno/deno') };
const WAIT = { timeout: 30_000 };
const chat = defineMessage<string>('chat');

async function openTab(user: string, ports: number[]) {
  class WithCookie extends WebSocket {
    constructor(url: string, protocols?: string | string[]) {
      super(url, protocols, { headers: { cookie: `demo-user=${user}` } });
    }
  }
  const gateways = ports.map((port) => `ws://127.0.0.1:${port}/gossip`);
  const transport = webSocketTransport({ gateways, ticket: 'red', WebSocket: WithCookie as never });
  const leaf = await createCluster({ transport, logger: {} });
  onTestFinished(() => leaf.close());
  const tab = { leaf, heard: [] as string[], table: undefined as unknown };
  leaf.on(chat, ({ data }) => tab.heard.push(data));
  leaf.on('gap', () => tab.heard.push('gap'));
  leaf.on('resumed', ({ missedMs }) => missedMs > 0 && tab.heard.push('missed'));
  await leaf.join();
  const channel = await createChannels(leaf).subscribe('red');
  channel.on('state', (entries) => (tab.table = entries.get('table')));
  return tab;
}

test.each(Object.entries(RUNTIMES))(
  '%s hands over its tabs, and keeps votes',
  { timeout: 120_000 },
  async (name, path) => {
    const typed = commandsOf('examples/rooms/README.md').find((one) => one.startsWith(`${name} `)) ?? '';
    const flags = typed.split(' ').filter((word) => /^(run|--allow-.*)$/.test(word));
    const folder = await mkdtemp(join(tmpdir(), 'isogossip-rooms-'));
    onTestFinished(() => rm(folder, { recursive: true, force: true }));
    const start = (port: number) => startReplica(port, folder, [path, ...flags, SERVER]);
    const [a, b] = [await freePort(), await freePort()];

    // Ada's tab connects while only the first replica runs.
    const first = await start(a);
    const ada = await openTab('ada', [a, b]);
    const second = await start(b);
    const ben = await openTab('ben', [b]);
    for (const path of ['', 'login', 'logout', 'page.js', 'isogossip.js'])
      expect((await fetch(`http://127.0.0.1:${a}/${path}`)).status).toBe(200);
    await ada.leaf.request(defineRequest('vote'), { round: '', card: 5 });
    const table = { host: null, round: '', shown: false, votes: [['ada', 'voted']] };
    await expect.poll(() => ben.table, WAIT).toEqual(table);

    await stopReplica(first);
    await ada.leaf.broadcast(chat, 'from ada');
    await ben.leaf.broadcast(chat, 'from ben');
    await expect.poll(() => [ada.heard, ben.heard], WAIT).toEqual([['from ben'], ['from ada']]);

    await stopReplica(second);
    const third = await start(a);
    const cy = await openTab('cy', [a]);
    await expect.poll(() => cy.table, WAIT).toEqual(table);
    await stopReplica(third);
  },
);
