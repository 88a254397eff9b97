// @ts-check
// Large clusters, from the simulator. They run in virtual time, so the page's figures hold on a busy machine.
import { execFileSync } from 'node:child_process';
import { delimiter, dirname } from 'node:path';
import { root } from './processes.mjs';

/** @param {{ sizes: number[], onProgress(text: string): void }} options */
export function measureGrowth({ sizes, onProgress }) {
  return sizes.flatMap((members) => {
    onProgress(`growth: ${members} members`);
    const command = ['run', '-s', 'sim', '--', '--experiment', 'growth', '--members', String(members), '--json'];
    // The script takes `node` from the PATH.
    const env = { ...process.env, PATH: dirname(process.execPath) + delimiter + process.env.PATH };
    return JSON.parse(execFileSync('npm', command, { cwd: root, env, encoding: 'utf8', stdio: 'pipe' })).growth;
  });
}
