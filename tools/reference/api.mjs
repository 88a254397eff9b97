/** The public API as the TypeScript compiler sees it. */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { entries } from '../entries.mjs';

/** By `require`, because before an `import` Node scans the whole compiler for export names. */
export const ts = createRequire(import.meta.url)('typescript');

export const ROOT = fileURLToPath(new URL('../../', import.meta.url));

/**
 * Loads the source files of the given entries.
 * @returns the checker, our own source files, and each entry with its file and exports.
 */
export function loadApi(sources = entries) {
  const program = ts.createProgram(
    sources.map(({ source }) => ROOT + source),
    {
      target: ts.ScriptTarget.ES2022,
      module: ts.ModuleKind.ESNext,
      moduleResolution: ts.ModuleResolutionKind.Bundler,
      lib: ['lib.es2022.d.ts'],
      strict: true,
      types: [],
    },
  );
  const checker = program.getTypeChecker();
  return {
    checker,
    files: program.getSourceFiles().filter((file) => !file.isDeclarationFile),
    entries: sources.map((entry) => {
      const file = program.getSourceFile(ROOT + entry.source);
      const module = checker.getSymbolAtLocation(file);
      // A class that is exported with `export type` is not a property of the module.
      const values = new Set(
        checker
          .getTypeOfSymbol(module)
          .getProperties()
          .map(({ name }) => name),
      );
      const exports = checker
        .getExportsOfModule(module)
        .map((symbol) => ({ name: symbol.name, symbol: unalias(checker, symbol), isValue: values.has(symbol.name) }))
        .filter(({ symbol }) => isPublic(symbol));
      return { ...entry, path: `isogossip${entry.subpath.slice(1)}`, file, exports };
    }),
  };
}

export const unalias = (checker, symbol) =>
  symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;

export const isPublic = (symbol) =>
  !/^(#|__@)/.test(symbol.name) && !symbol.getJsDocTags().some(({ name }) => name === 'internal');

/** The public properties and methods of an exported class or interface. */
export const membersOf = (checker, symbol) =>
  symbol.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface)
    ? checker.getDeclaredTypeOfSymbol(symbol).getProperties().filter(isPublic)
    : [];

/** The text of a docstring or of one of its tags as Markdown. */
export const markdownOf = (comment) => (ts.getTextOfJSDocComment(comment) ?? '').replace(/\{@link (\S+?) ?\}/g, '`$1`');

/** The docstring of a declaration as Markdown, without its tags. */
export const docOf = (node) => markdownOf(node?.jsDoc?.at(-1)?.comment);

/** The first cell of each row in a page that is empty in the column `description` or `provides`. */
export function undescribed(page) {
  return page.split('\n\n').flatMap((block) => {
    const [head, , ...rows] = block.split('\n').map((line) => line.split(/(?<!\\)\|/).map((cell) => cell.trim()));
    const column = head.findIndex((title) => title === 'description' || title === 'provides');
    return column < 0 ? [] : rows.filter((cells) => !cells[column]).map((cells) => cells[1]);
  });
}

/**
 * The anchor that GitHub gives a heading.
 * @param {string} title
 */
export const anchor = (title) =>
  title
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')
    .toLowerCase();

/**
 * A link to a heading of the same page.
 * @param {string} title
 */
export const linkTo = (title) => `[${title}](#${anchor(title)})`;

/** A Markdown table. Line breaks in a cell become spaces, and list items keep a line of their own. */
export function table(head, rows) {
  const cell = (text) =>
    text
      .replace(/\s*\n- /g, '<br>• ')
      .replace(/\s+/g, ' ')
      .replaceAll('|', '\\|')
      .trim();
  const line = (cells) => `| ${cells.map(cell).join(' | ')} |`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}
