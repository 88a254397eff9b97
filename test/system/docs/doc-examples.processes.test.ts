/**
 * Each public function has an example in its docstring, which runs as it stands there. `test/system/types/types.processes.test.ts` compiles the examples.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { ROOT, usesFramework } from '../../support/io/docs.js';
import { ts } from '../../support/typescript.js';
import { documented } from './doc-examples.js';

/** Examples for other platforms or a database, which are only compiled here. The tests of those run the same calls. */
const ELSEWHERE = [
  'clientStreams',
  'bunWebSockets',
  'connect',
  'defineRoom',
  'hibernatingWebSockets',
  'indexedDbStorage',
  'postgresBackend',
  'redisBackend',
  'sharedTabs',
];

const all = documented();

test('each public function has an example', () => {
  expect(all.filter(({ isMethod, example }) => !isMethod && !example).map(({ name }) => name)).toEqual([]);
});

/** What the examples use without making it: a member beside another one, and what is built on it. All of it is closed after the example. */
const AROUND = `
  import * as isogossip from 'isogossip';
  import { createChannels } from 'isogossip/channels';
  import { createLocks } from 'isogossip/lock';
  import { createSimulation } from 'isogossip/testing';
  import { createMemoryNetwork } from 'isogossip/transport/memory';

  const opened = [];
  const createCluster = async (options) => {
    const cluster = await isogossip.createCluster(options);
    opened.push(cluster);
    return cluster;
  };
  const load = async (name) => (name === 'isogossip' ? { ...isogossip, createCluster } : import(name));
  const print = console.log;
  console.log = () => {};

  async function run(example) {
    const network = createMemoryNetwork();
    const other = await createCluster({ transport: network.transport(), tags: ['worker'] });
    other.on(isogossip.defineMessage(1000), () => {});
    other.handle(isogossip.defineRequest(1001), ({ data }) => data.length);
    other.handle(isogossip.defineRequest('add'), ({ data }) => data.length);
    other.handle(isogossip.defineRequest(1002), () => new Uint8Array(1));
    const cluster = await createCluster({ transport: network.transport(), join: other.address });
    while (cluster.members({ state: 'alive' }).length < 2) await new Promise(setImmediate);
    let saved = { id: 'a#1', term: 1, snapshot: { index: 0, term: 0, configuration: { voters: [] }, state: null }, entries: [] };
    const storage = { load: () => saved, save: (state) => void (saved = state) };
    const locks = await createLocks(cluster, { name: 'given', voters: [cluster.address] });
    const ended = example({ channels: createChannels(cluster), cluster, locks, storage, sim: createSimulation({ seed: 1, members: 3 }), transport: network.transport() });
    // An example that reads all events ends with its cluster.
    if (String(example).includes('for await')) setImmediate(() => cluster.close());
    await ended;
    await Promise.all(opened.splice(0).map((one) => one.close()));
  }
`;

test('the examples run', { timeout: 60_000 }, () => {
  const examples = all.filter(({ name, example }) => example && !ELSEWHERE.includes(name) && !usesFramework(example));
  expect(examples.length).toBeGreaterThan(40);
  const functions = examples.map(({ name, example = '' }) => {
    const code = example
      .replace(/^import \{ (.*) \} from ('.*');$/gm, 'const { $1 } = await load($2);')
      .replace(/^export /gm, '');
    const given = 'async ({ channels, cluster, locks, storage, sim, transport }: any) =>';
    return `examples[${JSON.stringify(name)}] = ${given} {{\n${code}\n}};`;
  });
  const { outputText } = ts.transpileModule(`const examples: any = {};\n${functions.join('\n')}`, {
    compilerOptions: { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext },
  });
  const end = `
    const failed = {};
    for (const [name, example] of Object.entries(examples)) await run(example).catch((error) => (failed[name] = String(error)));
    print(JSON.stringify(failed));
    process.exit();
  `;
  // Below the package, whose name is then known, and where an example may leave a file.
  const folder = `${ROOT}dist.examples/`;
  mkdirSync(folder, { recursive: true });
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-'], {
    cwd: folder,
    input: AROUND + outputText + end,
    encoding: 'utf8',
  });
  expect(stderr).toBe('');
  expect(JSON.parse(stdout)).toEqual({});
});
