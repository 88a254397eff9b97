// The runtimes on which JavaScript systems are measured.
import { join } from 'node:path';
import { install } from '../tools/packages.mjs';
import { programVersion } from './scene.mjs';

/** What each needs between its own name and a script's. */
export const RUNTIME_FLAGS = { node: [], bun: [], deno: ['run', '-A'] };

/**
 * Installs a runtime, unless it is the Node that runs this.
 * @returns `{ runtime, version }`, where `runtime` is the command that goes before a script.
 * @throws if it cannot run here.
 */
export async function findRuntime(name) {
  const program = name === 'node' ? process.execPath : join(await install('bun-deno'), '.bin', name);
  const version = programVersion(program);
  if (!version) throw new Error(`${program} does not run`);
  return { runtime: [program, ...RUNTIME_FLAGS[name]], version };
}
