/** The package as npm installs it, from a git URL and from a packed file: the quick start's program and the command run. */
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';

const run = promisify(execFile);
const INSTALL = ['install', '--prefer-offline', '--no-audit', '--no-fund'];

let scratch: string;
/** A repository of its own with the files of this one as they are, committed or not, but for the tests. */
let repository: string;

beforeAll(async () => {
  scratch = await mkdtemp(join(tmpdir(), 'isogossip-'));
  repository = join(scratch, 'isogossip');
  const unwanted =
    /^(\.git|(.*\/)?(node_modules|\.installing)|dist|dist\..*|\.ci\/out|docs\/api|hello|test|vitest\..*)$/;
  await cp(ROOT, repository, { recursive: true, filter: (path) => !unwanted.test(path.slice(ROOT.length)) });
  const git = (...args: string[]) =>
    run('git', ['-c', 'user.name=test', '-c', 'user.email=test@localhost', ...args], { cwd: repository });
  await git('init', '--quiet');
  await git('add', '--all');
  await git('commit', '--quiet', '--message', 'All');
});
afterEach(endAll);
afterAll(() => rm(scratch, { recursive: true, force: true }));

/** Runs the README's first program, and the CLI, in a project that has the package. */
async function tryIn(cwd: string): Promise<void> {
  const block = (language: string) => blocksOf('README.md').find((one) => one.language === language)?.code as string;
  await writeFile(join(cwd, 'hello.mjs'), block('js'));
  expect((await run(process.execPath, ['hello.mjs'], { cwd })).stdout).toBe(block('text'));

  const member = run('npx', ['--no', 'isogossip', 'member', '--json', '--bind', '127.0.0.1:0'], { cwd });
  // A member that a program commands leaves when its input ends.
  member.child.stdin?.end();
  expect((await member).stdout).toMatch(/^\{"event":"started",.*\n\{"event":"stopped"\}\n$/);
}

/** Runs the server of Concepts, and its pages as Node programs with a `location`. The job runs every second. */
async function tryServerIn(cwd: string): Promise<void> {
  const port = await freePort();
  const code = (part: string) => blocksOf('docs/concepts.md').find((one) => one.code.includes(part))?.code as string;
  const start = (program: string) => new Program(process.execPath, ['--input-type=module', '-e', program], {}, cwd);
  const open = (part: string) => start(`globalThis.location = new URL('http://127.0.0.1:${port}/');${code(part)}`);
  const server = start(
    code('startServer(')
      .replace("3000, '127.0.0.1'", `${port}, '127.0.0.1', () => console.log('listening')`)
      .replace("'* ", "'* * "),
  );
  await server.prints(/listening/);
  const [client, leaf] = [open('connect('), open('webSocketTransport(')];
  await leaf.prints(/2 members/);
  open('webSocketTransport(');
  await leaf.prints(/hello from a tab/);
  await client.prints(/from one replica, to every browser/);
}

test('from a git URL', async () => {
  const cwd = join(scratch, 'from-git');
  await mkdir(cwd);
  await writeFile(join(cwd, 'package.json'), '{}');
  await run('npm', [...INSTALL, `git+file://${repository}`], { cwd });
  await tryIn(cwd);
});

test('from a clone, with the commands of the README', async () => {
  const commands = blocksOf('README.md').find(({ code }) => code.includes('npm pack'))?.code as string;
  // An editor's lock file must not fail the build.
  const lockFile = join(repository, 'src/.#index.ts');
  await writeFile(lockFile, 'ada@host.1');
  const { stderr } = await run('sh', ['-ec', commands], { cwd: repository });
  await rm(lockFile);
  expect(stderr).not.toMatch(/npm warn.*isogossip/);
  // A pack that fails after its build must change no tracked file. An empty build saves time.
  await writeFile(join(repository, 'build.mjs'), '');
  await expect(run('npm', ['pack', '--pack-destination', 'missing'], { cwd: repository })).rejects.toThrow(/ENOENT/);
  await run('git', ['checkout', 'build.mjs'], { cwd: repository });
  expect((await run('git', ['status', '--porcelain'], { cwd: repository })).stdout).toBe('');
  await tryIn(join(repository, 'hello'));
  await tryServerIn(join(repository, 'hello'));
});
