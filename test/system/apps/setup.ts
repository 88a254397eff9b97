/** Installs Chromium and Postgres, and packs `dist/` as it was built last, once for all applications. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { install } from '../../../tools/runtimes/apt.mjs';
import { postgresPrograms } from '../../support/io/databases.js';
import { ROOT } from '../../support/io/docs.js';
import { npm } from './npm.js';

declare module 'vitest' {
  interface ProvidedContext {
    /** The path of the packed package. */
    tarball: string;
  }
}

export default async function setup(project: TestProject): Promise<() => Promise<void>> {
  process.env.PATH += `:/usr/sbin:${postgresPrograms()}`;
  install({ chromium: 'chromium', initdb: 'postgresql' });
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  const name = await npm(folder, ['pack', '--silent', '--ignore-scripts', ROOT]);
  project.provide('tarball', join(folder, name.trim()));
  return () => rm(folder, { recursive: true, force: true });
}
