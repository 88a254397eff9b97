// Clients in rooms of ten: channels and our Socket.IO adapter, each beside Socket.IO with its Redis adapter.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from 'esbuild';
import { installNpm, root } from './processes.mjs';
import { brokerVersion, cpuUs, inScene, missingBroker, sum } from './scene.mjs';

const REDIS_ADAPTER = 'Socket.IO with Redis';
/** Keeps each process below a usual limit of open files. */
const CLIENTS_PER_PROCESS = 10_000;
/** One ping interval of Socket.IO, and five of ours. */
const IDLE_S = 25;
const MEASURES = {
  chatUs: ['CPU per chat message', 'µs'],
  presenceUs: ['CPU per presence update', 'µs'],
  restartUs: ['CPU per graceful restart', 'µs'],
  idleUs: ['CPU per idle second', 'µs'],
  chatBytes: ['bytes to clients per chat message', 'B'],
  presenceBytes: ['bytes to clients per presence update', 'B'],
  idleBytes: ['bytes to clients per idle second', 'B'],
  heapBytes: ['server heap per further client', 'B'],
};

/** @returns rows of `{ what, unit, ours, theirs, peer }`. A lost message or a wrong presence list fails the run. */
export async function measureRooms({ clients, actions, skipped, onProgress }) {
  const reason = installNpm().reason ?? (brokerVersion('redis') ? undefined : missingBroker('redis'));
  if (reason) {
    skipped.push(`rooms: ${reason}`);
    return [];
  }
  const run = (kind, settings) => {
    onProgress(`rooms: ${kind}, ${JSON.stringify(settings)}`);
    return play({ kind, servers: 2, clients, actions, ...settings });
  };
  const compare = (ours, theirs, peer, prefix = '') =>
    Object.entries(MEASURES)
      .filter(([key]) => key in ours && key in theirs)
      .map(([key, [what, unit]]) => ({ what: prefix + what, unit, ours: ours[key], theirs: theirs[key], peer }));

  const usual = await run('channels', { presence: true, restart: true });
  const rows = compare(usual, await run('redis', { presence: true, restart: true }), REDIS_ADAPTER);
  const tenfold = await run('channels', { presence: true, clients: 10 * clients });
  const label = (count) => `${count.toLocaleString('en-US')} clients`;
  rows.push(...compare(tenfold, usual, `isogossip with ${label(clients)}`, `${label(10 * clients)}: `));
  await bundleAdapter();
  for (const servers of [2, 8]) {
    const settings = { servers, clients: clients / 5 };
    const [ours, theirs] = [await run('adapter', settings), await run('redis', settings)];
    rows.push(...compare({ chatUs: ours.chatUs }, theirs, REDIS_ADAPTER, `Socket.IO adapter, ${servers} servers: `));
  }
  return rows;
}

/** Puts the built adapter beside the packages of `peers/`, where it finds its peer dependency. */
function bundleAdapter() {
  const dist = join(root, 'dist/adapters/socket.io');
  const keep = ({ path }) => ({ path: join(dist, path), external: true });
  return build({
    entryPoints: [join(dist, 'adapter.node.js')],
    outfile: join(root, 'bench/peers/dist.adapter/adapter.mjs'),
    bundle: true,
    format: 'esm',
    external: ['node:*', 'socket.io-adapter'],
    plugins: [{ name: 'keep the rest of dist', setup: ({ onResolve }) => onResolve({ filter: /^\.\.\// }, keep) }],
  });
}

function play(settings) {
  const { kind, clients, actions } = settings;
  return inScene(async ({ start, broker }) => {
    const brokers = kind === 'redis' ? [await broker('redis')] : [];
    const startServer = (index) => start('rooms-server.mjs', { ...settings, index });
    const servers = await Promise.all(Array.from({ length: settings.servers }, (_, index) => startServer(index)));
    const parts = Math.ceil(clients / CLIENTS_PER_PROCESS);
    const startPart = (_, part) => start('rooms-clients.mjs', { ...settings, clients: clients / parts, part });
    const programs = await Promise.all(Array.from({ length: parts }, startPart));
    const shared = (numbers) => numbers.map((number) => number / parts);
    const users = {
      call: (name, ...numbers) => Promise.all(programs.map((one) => one.call(name, ...shared(numbers)))),
    };
    const total = async (name) => sum(await Promise.all(servers.map((server) => server.call(name))));
    const usedUs = () => cpuUs([...servers, ...brokers]);
    const perAction = async (name, times, perSecond) => {
      const [beforeBytes, beforeUs] = [await total('bytes'), usedUs()];
      await users.call(name, times, perSecond);
      await users.call('settled');
      const us = usedUs() - beforeUs;
      return { [`${name}Us`]: us / times, [`${name}Bytes`]: ((await total('bytes')) - beforeBytes) / times };
    };

    await sleep(1000);
    const connectHalf = async () => {
      await users.call('connect', clients / 2);
      await users.call('settled');
      return total('heap');
    };
    // The first half pays for what is allocated once, such as compiled code.
    const halfBytes = await connectHalf();
    const result = { heapBytes: ((await connectHalf()) - halfBytes) / (clients / 2) };
    // The first round warms up the JIT compiler.
    await perAction('chat', 5 * actions, 800);
    Object.assign(result, await perAction('chat', actions, 200));
    if (settings.presence) {
      await perAction('presence', 2 * actions, 800);
      Object.assign(result, await perAction('presence', actions / 4, 50));
      Object.assign(result, await perAction('idle', IDLE_S, 1));
    }
    if (settings.restart) {
      const beforeUs = usedUs();
      const old = servers.pop();
      await old.call('stop');
      const oldUs = cpuUs([old]);
      old.kill('SIGKILL');
      await old.gone.catch(() => {});
      servers.push(await startServer(1));
      // Loading the program is not counted.
      const loadingUs = cpuUs(servers.slice(1));
      await sleep(2000);
      await users.call('settled');
      result.restartUs = usedUs() + oldUs - loadingUs - beforeUs;
    }
    return result;
  });
}
