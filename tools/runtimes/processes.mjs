/** Node, Deno and Bun: a process each that runs the bundle and leaves its report in a file. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { install } from '../packages.mjs';
import { outDir, root } from './bundle.mjs';

/** Runs a program until it exits or the deadline passes. On failure, rejects with its output. */
async function run(command, args, deadlineMs) {
  const child = spawn(command, args, { cwd: root, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
  const timer = setTimeout(() => child.kill('SIGKILL'), deadlineMs);
  try {
    const [code, signal] = await once(child, 'close');
    if (code !== 0) throw new Error(`${command} ended with ${signal ?? code}: ${output.slice(-2_000)}`);
  } finally {
    clearTimeout(timer);
  }
}

/** A runtime that is a command. */
function processRuntime(command, args) {
  return async (bundles, { name, deadlineMs, gateways }) => {
    const report = `${outDir}${name}.report.json`;
    await rm(report, { force: true });
    await run(command, [...args, bundles.node, report, ...gateways], deadlineMs);
    return JSON.parse(await readFile(report, 'utf8'));
  };
}

/** A runtime that is a program in a package of `tools/`, which is installed first. */
function installedRuntime(name, path, args = []) {
  return async (...given) => processRuntime(join(await install(name), path), args)(...given);
}

/** The Node that runs this. */
export const ownNode = processRuntime(process.execPath, []);
export const bun = installedRuntime('bun-deno', '.bin/bun');
export const deno = installedRuntime('bun-deno', '.bin/deno', [
  'run',
  '--allow-all',
  '--no-lock',
  '--node-modules-dir=manual',
]);
