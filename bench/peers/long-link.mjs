// One end of ../long-link.mjs. The near end sends, and the far end counts what arrives. It also begins a stream.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { built, serve } from './commands.mjs';

const { call, end, near, far } = JSON.parse(process.argv[2]);
const PORT = 8000;
const pad = randomBytes(16_000);
let bytes = 0;

async function tcp() {
  if (end === 'far') {
    const server = createServer((socket) => socket.on('data', ({ length }) => (bytes += length)));
    return once(server.listen(PORT, far), 'listening');
  }
  const socket = connect(PORT, far);
  return () => socket.write(pad) || once(socket, 'drain');
}

async function isogossip() {
  const { defineMessage } = await built('index.node');
  const { createChannels } = await built('modules/channel/index');
  const { startCluster } = await built('server/server.node');
  const bind = `${end === 'far' ? far : near}:${PORT}`;
  const cluster = await startCluster({ bind, join: `${far}:${PORT}`, key: '07'.repeat(32), env: {} });
  const channels = createChannels(cluster);
  const bulk = defineMessage('bulk');
  const { createStreams, defineStream } = await built('modules/streams/index');
  const [streams, file] = [createStreams(cluster), defineStream('file')];
  const findOther = async () => (await cluster.waitFor({ members: 2 })).find(({ id }) => id !== cluster.id);
  if (end === 'far') {
    const receive = ({ data }) => {
      if (data.n !== bytes / pad.length) throw new Error(`expected message ${bytes / pad.length}, received ${data.n}`);
      bytes += data.pad.length;
    };
    cluster.on(bulk, receive);
    (await channels.subscribe('bulk')).on(bulk, receive);
    return async () => {
      for await (const data of await streams.open(file, null, { member: await findOther() })) receive({ data });
    };
  }
  streams.handle(file, async function* () {
    for (let n = 0; ; n++) yield { n, pad };
  });
  const other = await findOther();
  // The far end's subscription must arrive first.
  await sleep(1500);
  return {
    send: (n) => cluster.send(other, bulk, { n, pad }),
    publish: (n) => channels.publish('bulk', bulk, { n, pad }),
    broadcast: (n) => cluster.broadcast(bulk, { n, pad }),
  }[call];
}

const send = await (call === 'tcp' ? tcp() : isogossip());

async function flood() {
  for (let n = 0; ; n++) await send(n);
}

serve({ begin: () => void flood(), received: () => ({ bytes, atMs: performance.now() }) });
