/** The package as npm installs it, from a git URL and from a packed file: the quick start's program and the command run. */
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { blocksOf, ROOT } from '../../support/io/docs.js';

const run = promisify(execFile);
const INSTALL = ['install', '--prefer-offline', '--no-audit', '--no-fund'];

let scratch: string;
/** A repository of its own with the files of this one as they are, committed or not, but for the tests. */
let repository: string;

beforeAll(async () => {
  scratch = await mkdtemp(join(tmpdir(), 'isogossip-'));
  repository = join(scratch, 'isogossip');
  const unwanted = /^(\.git|(.*\/)?(node_modules|\.installing)|dist|dist\..*|\.ci\/out|docs\/api|test|vitest\..*)$/;
  await cp(ROOT, repository, { recursive: true, filter: (path) => !unwanted.test(path.slice(ROOT.length)) });
  const git = (...args: string[]) =>
    run('git', ['-c', 'user.name=test', '-c', 'user.email=test@localhost', ...args], { cwd: repository });
  await git('init', '--quiet');
  await git('add', '--all');
  await git('commit', '--quiet', '--message', 'All');
});
afterAll(() => rm(scratch, { recursive: true, force: true }));

/** Installs the package in a project and runs there what the README begins with. */
async function tryIn(name: string, source: string): Promise<void> {
  const cwd = join(scratch, name);
  await mkdir(cwd);
  await writeFile(join(cwd, 'package.json'), '{}');
  await run('npm', [...INSTALL, source], { cwd });

  const block = (language: string) => blocksOf('README.md').find((one) => one.language === language)?.code as string;
  await writeFile(join(cwd, 'hello.mjs'), block('js'));
  expect((await run(process.execPath, ['hello.mjs'], { cwd })).stdout).toBe(block('text'));

  const member = run('npx', ['--no', 'isogossip', 'member', '--json', '--bind', '127.0.0.1:0'], { cwd });
  // A member that a program commands leaves when its input ends.
  member.child.stdin?.end();
  expect((await member).stdout).toMatch(/^\{"event":"started",.*\n\{"event":"stopped"\}\n$/);
}

test('from a git URL', () => tryIn('from-git', `git+file://${repository}`));

test('from a packed file', async () => {
  await symlink(`${ROOT}node_modules`, join(repository, 'node_modules'));
  const { stdout } = await run('npm', ['pack', '--silent', '--pack-destination', scratch], { cwd: repository });
  await tryIn('from-file', join(scratch, stdout.trim().split('\n').at(-1) as string));
});
