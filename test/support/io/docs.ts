/** Reads the documentation pages and their code blocks. */
import { readdirSync, readFileSync } from 'node:fs';
import { sep } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Pages and TypeScript write paths with forward slashes, on Windows too. */
export const withSlashes = (path: string): string => path.replaceAll(sep, '/');

export const ROOT = withSlashes(fileURLToPath(new URL('../../../', import.meta.url)));

/** README, CHANGELOG, CONTRIBUTING, SECURITY, and every page of docs/, examples/ and bench/, but for the generated reference of the API. */
export const pages: readonly string[] = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  ...['docs', 'examples', 'bench'].flatMap((folder) =>
    readdirSync(`${ROOT}${folder}`, { recursive: true, encoding: 'utf8' })
      .map(withSlashes)
      .filter((path) => path.endsWith('.md') && !/^api\/|node_modules/.test(path))
      .map((path) => `${folder}/${path}`)
      .sort(),
  ),
];

export const textOf = (page: string): string => readFileSync(ROOT + page, 'utf8');

/** A block of code. */
export interface Block {
  page: string;
  /** The title of the enclosing section. */
  section: string;
  /** What follows the fence; empty for diagrams. */
  language: string;
  code: string;
  /** The file name under which the page tells the reader to save it. */
  file: string | undefined;
}

/** Whether code needs a package that `npm test` does not install. The framework and browser suites check such code. */
export const usesFramework = (code: string): boolean =>
  /(from |import\(|require\()'((isogossip\/)?(socket\.io|react)|ai'|jose'|fastify'|zod'|@hono\/bun'|express-session'|vue|svelte|jest-|next\/|@\/|@nestjs\/|@jest\/)/.test(
    code,
  );

/** All blocks of a page, in order. */
export function blocksOf(page: string): Block[] {
  let section = '';
  let before = '';
  const blocks: Block[] = [];
  for (const part of textOf(page).split(/^(#+ .*|```\w*\n[\s\S]*?^```)$/m)) {
    const [, title] = /^#+ (.*)$/.exec(part) ?? [];
    const [, language, code] = /^```(\w*)\n([\s\S]*?)^```$/m.exec(part) ?? [];
    if (title !== undefined) section = title;
    else if (code !== undefined) {
      const [, file] = /\bthis as `([\w./-]+)`[^`]*\s*$/.exec(before) ?? [];
      blocks.push({ page, section, language: language ?? '', code, file });
    }
    before = part;
  }
  return blocks;
}

/** Every command of a page's bash blocks, without its comment. */
export const commandsOf = (page: string): string[] =>
  blocksOf(page)
    .filter(({ language }) => language === 'bash')
    .flatMap(({ code }) => code.trim().split('\n'))
    .flatMap((line) => line.replace(/\s+#.*$/, '').split(' && '));

/** Whether a page quotes an application, which `npm run test:apps` compiles with its own packages. */
export const quotesApplication = (page: string): boolean =>
  /^docs\/integrations\/(next|vite|sveltekit)\.md$/.test(page);
