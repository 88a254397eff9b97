// What the start of a member takes: processor time and time from the first import to listening, in a new process each time. Beside it what Node takes
// itself to import an empty module, what it takes to import as many files and to listen by the same sockets, and the import of the msgpack library alone.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { median } from './statistics.mjs';

/** The package loads so many for a member. */
const FILES = 5;
const at = (root, path) => JSON.stringify(pathToFileURL(`${root}/${path}`).href);
const KINDS = {
  'an empty module': () => `await import('data:text/javascript,')`,
  'files and sockets': (_, scratch) =>
    `await import(${at(scratch, `${FILES - 1}.mjs`)});
    const [{ createServer }, { createSocket }] = await Promise.all([import('node:net'), import('node:dgram')]);
    // A member's id is random.
    crypto.getRandomValues(new Uint8Array(16));
    const server = createServer().listen(0, '127.0.0.1');
    await new Promise((done) => server.once('listening', done));
    const socket = createSocket('udp4').bind(server.address().port, '127.0.0.1');
    await new Promise((done) => socket.once('listening', done));`,
  '@msgpack/msgpack': (root) => `await import(${at(root, 'node_modules/@msgpack/msgpack/dist.cjs/index.cjs')})`,
  isogossip: (root) =>
    `const { createCluster } = await import(${at(root, 'dist/index.node.js')});
    const { socketTransport } = await import(${at(root, 'dist/transport/socket/socket.node.js')});
    await createCluster({ transport: socketTransport({ bind: '127.0.0.1:0' }) });`,
};

/** @returns one row for each kind: `{ kind, cpuMs, ms }`, medians of all rounds. */
export function measureStart({ rounds, root, onProgress }) {
  onProgress(`start: ${rounds} of each`);
  const scratch = mkdtempSync(join(tmpdir(), 'isogossip-start-'));
  for (let i = 0; i < FILES; i++) writeFileSync(join(scratch, `${i}.mjs`), i > 0 ? `import './${i - 1}.mjs';` : '');
  try {
    return measure({ rounds, root, scratch });
  } finally {
    rmSync(scratch, { recursive: true });
  }
}

function measure({ rounds, root, scratch }) {
  const taken = Object.keys(KINDS).map((kind) => ({ kind, cpuMs: [], ms: [] }));
  for (let i = 0; i < rounds; i++) {
    for (const { kind, cpuMs, ms } of taken) {
      const program = `const [cpu, startMs] = [process.cpuUsage(), performance.now()];
        ${KINDS[kind](root, scratch)}
        const { user, system } = process.cpuUsage(cpu);
        console.log(JSON.stringify({ cpuMs: (user + system) / 1000, ms: performance.now() - startMs }));
        process.exit(0);`;
      const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', program], {
        encoding: 'utf8',
      });
      if (!stdout) return [{ kind, error: stderr.trim().split('\n').at(-1) }];
      const one = JSON.parse(stdout);
      cpuMs.push(one.cpuMs);
      ms.push(one.ms);
    }
  }
  return taken.map(({ kind, cpuMs, ms }) => ({ kind, cpuMs: median(cpuMs), ms: median(ms) }));
}
