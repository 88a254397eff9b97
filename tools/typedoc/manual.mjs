// @ts-check
/** A TypeDoc plug-in that makes one site of the manual and the API. Its navigation follows docs/README.md. */
import { readFileSync } from 'node:fs';
import { posix, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Converter, DefaultTheme, ReflectionKind } from 'typedoc';
import { entries } from '../entries.mjs';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const INDEX = 'docs/README.md';

/** @param {string} page */
const textOf = (page) => readFileSync(ROOT + page, 'utf8');

/** @param {string} page */
const titleOf = (page) => /^# (.*)/m.exec(textOf(page))?.[1]?.replaceAll('`', '') ?? page;

/**
 * The file of a page or a module, relative to the repository.
 * @param {import('typedoc').Reflection} reflection
 */
const pathOf = (reflection) =>
  relative(ROOT, reflection.project.files.getReflectionPath(reflection) ?? '').replaceAll(sep, '/');

/**
 * Names pages by their titles, and modules by their import paths.
 * @param {import('typedoc').Context} context
 */
function rename({ project }) {
  for (const page of project.documents ?? []) {
    const path = pathOf(page);
    // Search results must tell a guide from the internals of the same topic.
    const suffix = /^(docs\/internals|examples)\//.test(path) ? ` (${posix.dirname(path).replace('docs/', '')})` : '';
    page.name = titleOf(path) + suffix;
  }
  for (const module of project.getChildrenByKind(ReflectionKind.Module)) {
    module.name = `isogossip${entries.find(({ source }) => source === pathOf(module))?.subpath.slice(1)}`;
  }
}

/** @typedef {{ type: string, children: Token[] | null }} Token */

/**
 * Turns code in headings into text. TypeDoc would omit it from their anchors, which must be the same as on GitHub.
 * @param {{ core: { ruler: { push(name: string, rule: (state: { tokens: Token[] }) => void): void } } }} parser
 */
export function plainHeadings(parser) {
  parser.core.ruler.push('plain headings', ({ tokens }) => {
    const headings = tokens.filter((_, index) => tokens[index - 1]?.type === 'heading_open');
    for (const token of headings.flatMap(({ children }) => children ?? [])) {
      if (token.type === 'code_inline') token.type = 'text';
    }
  });
}

class ManualTheme extends DefaultTheme {
  /**
   * Has a group for each section of the index. A page that the index omits goes below the nearest README.md.
   * @param {import('typedoc').ProjectReflection} project
   * @override
   */
  buildNavigation(project) {
    /** @type {Map<string, import('typedoc').NavigationElement>} */
    const items = new Map();
    for (const page of project.documents ?? []) {
      items.set(pathOf(page), { text: titleOf(pathOf(page)), path: this.router.getFullUrl(page), kind: page.kind });
    }
    const unlisted = new Map(items);
    unlisted.delete(INDEX);
    const [, ...sections] = textOf(INDEX).split(/^## /m);
    const groups = sections.map((section) => ({
      text: section.slice(0, section.indexOf('\n')),
      children: [...section.matchAll(/\]\(([^)#]+)\)/g)].flatMap(([, link = '']) => {
        const path = posix.join('docs', link);
        return unlisted.delete(path) ? (items.get(path) ?? []) : [];
      }),
    }));
    const index = items.get(INDEX) ?? { text: INDEX };
    for (const [path, item] of unlisted) {
      const parents = ['..', '../..'].map((up) => items.get(posix.join(path, up, 'README.md')));
      const parent = parents.find((one) => one && one !== item) ?? index;
      parent.children = [...(parent.children ?? []), item];
    }
    const modules = super.buildNavigation(project).filter(({ kind }) => kind === ReflectionKind.Module);
    modules.sort((a, b) => a.text.localeCompare(b.text));
    return [index, ...groups, { text: 'API', children: modules }];
  }
}

/** @param {import('typedoc').Application} app */
export function load(app) {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, rename);
  app.renderer.defineTheme('manual', ManualTheme);
}
