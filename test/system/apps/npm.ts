/** Runs npm with a time limit. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Far above an install or a build on a busy machine. */
const LIMIT_MS = 300_000;

/** The environment of a user's terminal. vitest's own variables would change what Vite builds. */
export const userEnv = (): NodeJS.ProcessEnv => ({
  ...Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(VITEST.*|NODE_ENV|TEST|MODE|DEV|PROD|SSR|BASE_URL)$/.test(name)),
  ),
  NO_COLOR: '1',
});

/** @returns the standard output. @throws {Error} with all output. */
export async function npm(cwd: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  // A stalled npm survives SIGTERM.
  const options = { cwd, env: { ...userEnv(), ...env }, timeout: LIMIT_MS, killSignal: 'SIGKILL' } as const;
  const { stdout } = await promisify(execFile)('npm', args, options).catch((error) => {
    throw new Error(`${error.killed ? `timed out after ${LIMIT_MS} ms: ` : ''}${error.message}\n${error.stdout}`);
  });
  return stdout;
}
