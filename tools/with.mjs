/**
 * `node tools/with.mjs PACKAGES COMMAND…` installs packages of `tools/`, separated by commas, and
 * runs a command with their programs on the PATH.
 */
import { spawnSync } from 'node:child_process';
import { delimiter, join } from 'node:path';
import { install } from './packages.mjs';

const [names, command, ...args] = process.argv.slice(2);
const folders = await Promise.all(names.split(',').map((name) => install(name)));
process.env.PATH = [...folders.map((folder) => join(folder, '.bin')), process.env.PATH].join(delimiter);
// On Windows, npm's programs are batch files, which need a shell.
const { status, error } = spawnSync(command, args, { stdio: 'inherit', shell: process.platform === 'win32' });
if (error) throw error;
process.exitCode = status ?? 1;
