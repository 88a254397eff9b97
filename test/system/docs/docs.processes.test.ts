/**
 * Promises of the README and the other pages that a machine can check: the quick start and the guide run as printed, commands work,
 * links lead somewhere. That code compiles is told by test/system/types/types.processes.test.ts.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { some } from '../../support/effort.js';
import { blocksOf, commandsOf, pages, ROOT, textOf, withSlashes } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { tutorial } from '../../support/io/tutorial.js';

// On a busy machine a process takes seconds to start.
vi.setConfig({ testTimeout: 60_000 });
afterEach(endAll);

const blocks = pages.flatMap(blocksOf);
const block = (page: string, language: string) => {
  const found = blocksOf(page).filter((one) => one.language === language);
  expect(found).toHaveLength(1);
  return found[0]?.code as string;
};

describe('code', () => {
  test('each block is of a language that some test reads', () => {
    const read: Record<string, string> = {
      '': 'a diagram or a layout',
      ts: 'compiled by test/system/types/types.processes.test.ts',
      js: 'compiled by test/system/types/types.processes.test.ts',
      tsx: 'compiled by test/system/frameworks',
      bash: 'run below',
      ini: 'environment files of the commands below',
      json: 'read below',
      sql: 'run by test/system/backends/postgres-table.backend.ts',
      text: 'compared below',
      jsonc: 'compared with its example by test/system/runtime/cloudflare.runtime.ts',
      go: 'built and run by test/system/browsers/guide.browser.ts',
      nginx: 'run by test/system/frameworks/nginx.framework.ts',
      caddyfile: 'run by test/system/frameworks/balancers.framework.ts',
      haproxy: 'run by test/system/frameworks/balancers.framework.ts',
      yaml: 'evaluated by test/system/monitoring/alerts.monitoring.ts',
      html: 'opened by test/system/browsers/guide.browser.ts',
    };
    expect(blocks.filter(({ language }) => !(language in read))).toEqual([]);
  });

  test('lines of JSON can be read', () => {
    for (const line of blocks
      .filter(({ language }) => language === 'json')
      .flatMap(({ code }) => code.trim().split('\n'))) {
      expect(() => JSON.parse(line), line).not.toThrow();
    }
  });

  test.each(['README.md', 'docs/guide/channels.md', 'docs/integrations/node-servers.md'])(
    '%s: its program runs as printed and prints what is printed below it',
    async (page) => {
      // From the repository's root, where `isogossip` is this package; the same as a file there.
      const program = new Program(process.execPath, ['--input-type=module', '-e', block(page, 'js')]);
      expect(await program.ended).toBe(0);
      expect(program.printed).toBe(block(page, 'text'));
    },
  );
});

describe('commands', () => {
  // Other suites run the examples and guides. A soak takes minutes, and `…` marks a shortened command.
  const here = pages
    .flatMap(commandsOf)
    .filter((command) => /^(npx isogossip member|npm run sim)\b/.test(command) && !/--soak 5$|…/.test(command));

  test.each(here.filter((command) => command.startsWith('npx isogossip')))('%s', async (command) => {
    const manifest = JSON.parse(readFileSync(`${ROOT}package.json`, 'utf8'));
    const [, line = ''] = /^npx isogossip (.*)$/.exec(command) ?? [];
    // At free ports; whom it joins is there.
    const first = new Program(process.execPath, [manifest.bin.isogossip, 'member', '--bind', '127.0.0.1:0']);
    const joined = await first.prints(/127\.0\.0\.1:(\d+)/);
    const words = line.replace(/(--join \S+:)\d+/, `$1${joined}`).replace(/(--bind \S+:)\d+/, `$1${await freePort()}`);
    const program = new Program(process.execPath, [manifest.bin.isogossip, ...words.split(' ')]);
    await program.prints(/127\.0\.0\.1:\d+/);
    if (words.includes('--join')) await program.prints(/alive/);
    program.kill('SIGTERM');
    expect(await program.ended).toBe(0);
  });

  // Smaller: what is tried is the command line. What it finds with so many the simulator's own tests say.
  test.each(
    some(
      here.filter((command) => command.startsWith('npm run sim')),
      3,
    ),
  )('%s', async (command) => {
    const words = command
      .replace(/^npm run sim( -- )?/, '')
      .replace(/(--members|--seeds) \d+/g, (_, name) => `${name} ${name === '--seeds' ? 1 : 4}`)
      .replace(/(--v1) \d+/, '$1 1');
    const program = new Program(process.execPath, ['tools/sim/start.mjs', ...words.split(' ').filter(Boolean)]);
    expect(await program.ended, program.printed).toBe(0);
    expect(program.printed).toMatch(words ? /all \d+ rules held/ : /--scenario/);
  });

  test("the membership guide's members join, leave and crash", async () => {
    const page = 'docs/guide/membership.md';
    const { start } = await tutorial(page);
    const ada = start('watch.mjs Ada');
    const first = await ada.prints(/Ada has process id.*\n/);
    const ben = start('watch.mjs Ben');
    await ada.prints(/Ben has joined/);
    const cyd = start('watch.mjs Cyd');
    await ada.prints(/Cyd has joined/);
    ben.kill('SIGINT');
    await ada.prints(/Ben has left/);
    cyd.kill('SIGKILL');
    await ada.prints(/Cyd is dead\n/);
    expect(ada.printed).toBe(first + block(page, 'text'));
  });

  test('the services of the tutorial find each other and leave', async () => {
    const { start } = await tutorial('docs/start.md');
    const [ada, ben] = [start('service.mjs Ada'), start('service.mjs Ben')];
    await ada.prints(/Hello Ada, this is Ben/);
    await ben.prints(/Hello Ben, this is Ada/);
    ben.kill('SIGINT');
    await ada.prints(/Ben has left/);
    expect(await ben.ended).toBe(0);
  });

  test("the Go guide's periodic gossip spreads the latest prices", async () => {
    const { start, withPorts } = await tutorial('docs/guide/go.md');
    const [tea, coffee] = [start('tea 3'), start('coffee 4')];
    await tea.prints(/coffee costs 4/);
    await coffee.prints(/tea costs 3/);
    const later = start('tea 3', ['prices.mjs', '127.0.0.1:0', 'tea', '5', withPorts('127.0.0.1:8011')]);
    for (const earlier of [tea, coffee]) await earlier.prints(/tea costs 5/);
    await later.prints(/coffee costs 4/);
    expect(later.printed).not.toMatch(/tea costs/);
    later.kill('SIGINT');
    expect(await later.ended).toBe(0);
  });

  test("the server guide's replicas form one cluster", async () => {
    const { start, folder } = await tutorial('docs/guide/server.md');
    for (const file of ['a.env', 'b.env']) start(`${file} clock.mjs`);
    const alive = async () => {
      const cli = new Program(process.execPath, ['--env-file=a.env', `${ROOT}dist/cli/main.js`, 'members'], {}, folder);
      await cli.ended;
      return cli.printed;
    };
    await expect.poll(alive, { timeout: 40_000, interval: 500 }).toMatch(/alive.*\n.*alive/);
  });

  test.each(['docs/start.md', 'docs/guide/server.md'])('%s needs no particular shell', (page) => {
    const lines = blocksOf(page).flatMap(({ language, code }) => (language === 'bash' ? code.trim().split('\n') : []));
    // Only a key file may come from `>`, because it may be UTF-16.
    expect(lines.filter((line) => !/^(node|npm|npx|bun) [\w ./:=-]+(> cluster-key)?$/.test(line))).toEqual([]);
  });
});

describe('user pages', () => {
  const forContributors = /^(CONTRIBUTING|bench\/|docs\/internals\/(?!simulator))/;
  const matching = (pattern: RegExp) =>
    pages.filter((page) => !forContributors.test(page) && pattern.test(textOf(page)));

  test('no page names a commit', () => {
    expect(matching(/\b(?=[a-f]*\d)(?=\d*[a-f])[\da-f]{7}\b/)).toEqual([]);
  });

  test('no page has source notes or raw test titles', () => {
    expect(matching(/Source: guess|\[[^\]\n]*(%s|\$\{?[a-z])[^\]\n]*\]\([./]*test\//)).toEqual([]);
  });
});

describe('references', () => {
  test('each link to a file leads to one', () => {
    const broken = pages.flatMap((page) =>
      [...textOf(page).matchAll(/\]\((?!https?:|#)([^)#\s]+)[^)]*\)/g)]
        .map(([, path]) => path as string)
        .filter((path) => !existsSync(normalize(join(ROOT, dirname(page), path))) && !path.startsWith('api/'))
        .map((path) => `${page}: ${path}`),
    );
    expect(broken).toEqual([]);
  });

  test('each link to a heading leads to one', () => {
    // As GitHub makes them of headings.
    const anchors = (page: string) =>
      [...textOf(page).matchAll(/^#+ (.*)$/gm)].map(([, title = '']) =>
        title
          .replace(/\]\([^)]*\)/g, '')
          .toLowerCase()
          .replace(/[^\p{L}\p{N}_ -]/gu, '')
          .replaceAll(' ', '-'),
      );
    const links = pages.flatMap((page) =>
      [...textOf(page).matchAll(/\]\((?!https?:)([^)#\s]*)#([^)\s]+)\)/g)].map(([, path, anchor = '']) => ({
        page,
        to: path ? normalize(join(dirname(page), path)) : page,
        anchor,
      })),
    );
    expect(links.length).toBeGreaterThan(20);
    expect(links.filter(({ to, anchor }) => to.endsWith('.md') && !anchors(to).includes(anchor))).toEqual([]);
  });

  test('each file that is named is there', () => {
    const ours = ['src', 'test', 'tools', 'examples'].flatMap((folder) =>
      readdirSync(ROOT + folder, { recursive: true, encoding: 'utf8' }).map(
        (path) => `/${folder}/${withSlashes(path)}`,
      ),
    );
    ours.push(...readdirSync(ROOT).map((name) => `/${name}`));
    const named = pages.flatMap((page) =>
      [...textOf(page).matchAll(/`([\w./-]+\.ts)`/g)].map(([, path = '']) => ({ page, path })),
    );
    expect(named.length).toBeGreaterThan(100);
    const example = /NAME|^a\/b/;
    // Files that a guide has its reader save.
    ours.push(...blocks.map(({ file }) => `/${file}`));
    const lost = named.filter(({ path }) => !example.test(path) && !ours.some((one) => one.endsWith(`/${path}`)));
    expect(lost).toEqual([]);
  });

  test('each npm script exists, each import is an entry', () => {
    const manifest = JSON.parse(readFileSync(`${ROOT}package.json`, 'utf8'));
    const scripts = pages.flatMap((page) =>
      [...textOf(page).matchAll(/npm (?:run )?(start|test|(?<=run )[\w:]+)/g)].map(([, name]) => `${page}: ${name}`),
    );
    expect(scripts.length).toBeGreaterThan(20);
    const exists = (one: string) => {
      const [page = '', name = ''] = one.split(': ');
      // The pages of an application also name its own scripts.
      const own = `examples/${/([^/]+?)(\/README)?\.md$/.exec(page)?.[1]}/package.json`;
      return name in manifest.scripts || (existsSync(ROOT + own) && name in JSON.parse(textOf(own)).scripts);
    };
    expect(scripts.filter((one) => !exists(one))).toEqual([]);
    const imports = blocks.flatMap(({ code }) =>
      [...code.matchAll(/from 'isogossip(\/[\w/-]+)?'/g)].map(([, path]) => path),
    );
    expect(imports.filter((path) => path && !(`.${path}` in manifest.exports))).toEqual([]);
  });
});
