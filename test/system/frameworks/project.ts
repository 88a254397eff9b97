/** Sets up a folder of `projects/` as a user would: outside the checkout, with the packed package. */
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { blocksOf, ROOT } from '../../support/io/docs.js';

export interface Project {
  readonly folder: string;
  /** Runs npm in the project. @returns its standard output and standard error. */
  npm(...args: string[]): Promise<string>;
  /** Saves the files that a guide tells its reader to save. */
  saveGuide(page: string, subfolder?: string): Promise<void>;
  remove(): Promise<void>;
}

export async function createProject(name: string): Promise<Project> {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  const npm = async (...args: string[]) => {
    const { stdout, stderr } = await promisify(execFile)('npm', args, { cwd: folder }).catch((error) => {
      throw new Error(`${error.message}\n${error.stdout}`);
    });
    return stdout + stderr;
  };
  await cp(new URL(`projects/${name}`, import.meta.url), folder, { recursive: true });
  // Packs `dist/` as it was built last.
  const [tarball] = /\S+\.tgz/.exec(await npm('pack', '--silent', '--ignore-scripts', ROOT)) ?? [];
  await npm('install', '--prefer-offline', '--no-audit', '--no-fund', `./${tarball}`);
  return {
    folder,
    npm,
    async saveGuide(page, subfolder = '') {
      for (const { file, code } of blocksOf(page)) {
        if (!file) continue;
        const path = join(folder, subfolder, file);
        await mkdir(dirname(path), { recursive: true });
        await writeFile(path, code);
      }
    },
    remove: () => rm(folder, { recursive: true, force: true }),
  };
}
