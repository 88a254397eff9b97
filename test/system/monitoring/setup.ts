/** Before the monitoring tests: installs the SDKs, promtool and Postgres, and saves the page's files. */
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { install as installPackage } from '../../../tools/packages.mjs';
import { install } from '../../../tools/runtimes/apt.mjs';
import { postgresPrograms } from '../../support/io/databases.js';
import { ROOT } from '../../support/io/docs.js';
import { installPromtool } from './promtool.js';
import { FOLDER, recipes } from './recipes.js';

export default async function setup(): Promise<void> {
  process.env.PATH += `:${postgresPrograms()}`;
  if (!install({ initdb: 'postgresql' })) throw new Error('the monitoring tests need Postgres');
  installPromtool(`${ROOT}node_modules/.cache/promtool`);
  rmSync(FOLDER, { recursive: true, force: true });
  mkdirSync(FOLDER);
  symlinkSync(await installPackage('monitoring'), `${FOLDER}node_modules`);
  for (const [file, code] of recipes) writeFileSync(FOLDER + file, code);
}
