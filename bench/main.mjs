// `npm run bench`: isogossip beside other libraries and servers, all measured on this machine in one run.
// README.md describes each part, and page.mjs makes docs/performance.md of the figures.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { readFigures, renew, writeFigures } from './figures.mjs';
import { machine } from './machine.mjs';
import { PARTS, selectParts } from './parts.mjs';
import { findKinds, installNpm, openNamespace, root } from './processes.mjs';
import { findRuntime, RUNTIME_FLAGS } from './runtimes.mjs';

const ON_ANY_RUNTIME = Object.keys(PARTS).filter((part) => PARTS[part].takesRuntime);

const USAGE = `usage: npm run bench -- [--only PART,...] [--save | --quick] [--json] [--runtime NAME] [--beside DIST ...] [--gossip PROGRAM]
  --only    ${Object.keys(PARTS).join(', ')}; or the groups timed and counts
  --save    merge each part into bench/figures.json as it ends, and then write docs/performance.md
  --quick   small sizes and short windows, to check that a part runs
  --json    one JSON object on standard output instead of tables
  --runtime bun or deno instead of node, for all JavaScript systems of ${ON_ANY_RUNTIME.join(', ')}; not saved
  --beside  the dist folder of another build, to compare with in rooms, requests, large, start and functions; its rows are not saved
  --gossip  a built bench/peers/gossip, for a machine on which Go cannot fetch that library
`;

/** Each returns the reason why a part that needs it cannot run, or nothing. */
const CHECKS = {
  async namespace() {
    const { reason, close } = await openNamespace();
    close?.();
    return reason;
  },
  npm: () => installNpm().reason,
  'two cores': () => (availableParallelism() < 2 ? 'it needs two cores' : undefined),
};

function onProgress(text) {
  process.stderr.write(`[${(performance.now() / 1000).toFixed(0).padStart(4)} s] ${text}\n`);
}

/** @returns the rows of a part, `[{ error }]` if it failed, or none if it cannot run here. */
async function take(part, options) {
  const { measure, needs = [] } = PARTS[part];
  for (const need of needs) {
    const reason = await CHECKS[need]();
    if (!reason) continue;
    options.skipped.push(`${part}: ${reason}`);
    return [];
  }
  try {
    const { runs = 1 } = options;
    const rows = [];
    for (let run = 1; run <= runs; run++) {
      onProgress(`${part}: run ${run} of ${runs}`);
      rows.push(...(await measure({ ...options, part })).map((row) => ({ ...row, run })));
    }
    return rows;
  } catch (error) {
    return [{ error: error.message }];
  }
}

async function run(parts, { quick, json, save, beside, gossip, runtime: runtimeName }) {
  const scratch = mkdtempSync(join(tmpdir(), 'isogossip-bench-'));
  process.once('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }));
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130));
  const print = (text) => json || process.stdout.write(`${text}\n\n`);

  const [skipped, versions, results] = [[], {}, {}];
  const date = new Date().toISOString().slice(0, 10);
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const origin = { ...machine(), version };
  const report = (rows) => {
    const kinds = Object.entries(versions).map(([name, version]) => ({ name, version }));
    return { quick, date, machine: origin, kinds, ...rows };
  };
  const { runtime, version: runtimeVersion } = await findRuntime(runtimeName);
  if (runtimeName !== 'node') versions[runtimeName] = runtimeVersion;
  let kinds;
  const libraries = () => {
    kinds ??= findKinds({ scratch, gossip, runtime, skipped, onProgress });
    for (const { name, version } of kinds) versions[name] = version;
    return kinds;
  };
  const shared = { root, scratch, runtime, beside, skipped, versions, libraries, onProgress };

  print(`isogossip ${version}, commit ${origin.commit || 'unknown'}, on ${runtimeName} ${runtimeVersion}`);
  for (const part of parts) {
    const startMs = performance.now();
    const rows = await take(part, { ...shared, ...PARTS[part][quick ? 'quick' : 'full'] });
    results[part] = rows;
    const errors = rows.filter(({ error }) => error).map(({ error }) => error);
    if (errors.length > 0) {
      onProgress(`FAILED ${part}: ${errors.join('; ')}`);
      process.exitCode = 1;
    } else if (save && !PARTS[part].isOptional) writeFigures(renew(readFigures(), report({ [part]: rows })));
    if (rows.length > errors.length) print(PARTS[part].table(rows));
    onProgress(`${part} took ${((performance.now() - startMs) / 1000).toFixed(0)} s, load ${loadavg()[0].toFixed(1)}`);
  }
  for (const reason of new Set(skipped)) print(`skipped: ${reason}`);
  if (json) process.stdout.write(`${JSON.stringify({ ...report(results), skipped }, null, 2)}\n`);
  if (save) execFileSync(process.execPath, [join(root, 'bench/page.mjs')], { stdio: 'inherit' });
}

function parse() {
  const flag = { type: 'boolean', default: false };
  const list = { type: 'string', multiple: true, default: [] };
  try {
    const { values } = parseArgs({
      options: {
        quick: flag,
        json: flag,
        save: flag,
        help: flag,
        only: list,
        beside: list,
        gossip: { type: 'string' },
        runtime: { type: 'string', default: 'node' },
      },
    });
    if (values.save && values.quick) throw new Error('--save excludes --quick');
    if (values.gossip && !existsSync(values.gossip)) throw new Error(`--gossip: ${values.gossip} does not exist`);
    const unbuilt = values.beside.find((dist) => !existsSync(join(dist, 'index.js')));
    if (unbuilt) throw new Error(`--beside: ${unbuilt} has no index.js; name the dist folder of a built checkout`);
    const parts = selectParts(values.only.flatMap((names) => names.split(',')));
    if (!Object.hasOwn(RUNTIME_FLAGS, values.runtime)) throw new Error(`--runtime: there is no "${values.runtime}"`);
    if (values.runtime !== 'node' && (values.save || parts.some((part) => !ON_ANY_RUNTIME.includes(part))))
      throw new Error(`--runtime excludes --save, and needs --only with some of ${ON_ANY_RUNTIME.join(', ')}`);
    return { ...values, parts };
  } catch (error) {
    process.stderr.write(`${error.message}\n${USAGE}`);
    process.exit(2);
  }
}

const options = parse();
if (options.help) process.stdout.write(USAGE);
else await run(options.parts, options);
