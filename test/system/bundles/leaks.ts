/**
 * The leak check: what must not be in a page that uses a leaf over WebSocket. It reads the bundler's list of modules,
 * and the finished scripts.
 */
import ts from 'typescript';
import { entries, importable } from '../../../tools/entries.mjs';
import { builtSources } from '../../support/io/built-sources.js';

/** The source files of the entries that the page imports. */
const OWN = entries
  .filter(({ subpath }) => ['.', './browser', './transport/websocket'].includes(subpath))
  .map(({ source, browserSource }) => browserSource ?? source);

/** Whether a path, relative to the repository, is another entry or part of a library other than the hash. */
export const isUnwanted = (path: string): boolean =>
  (importable.includes(path) && !OWN.includes(path)) || /^node_modules\/(?!@noble\/hashes\/)/.test(path);

/** Returns the other entries and libraries that a bundled module contains. */
function unwantedIn(module: string): string[] {
  const [, library, file = ''] = /.*node_modules\/((?:@[^/]+\/)?[^/]+)\/(.*)/.exec(module.replaceAll('\\', '/')) ?? [];
  if (library !== 'isogossip') return library ? [library] : [];
  const sources = builtSources()[file.replace(/^dist\//, '')] ?? [];
  return [file.replace(/^dist(.*)\.js$/, 'src$1.ts'), ...sources].filter(isUnwanted);
}

/** What every such page must contain exactly once. */
const WANTED: Record<string, string> = {
  'the class GossipError': 'GossipError',
  'the MessagePack codec': '0xc1 is not a msgpack type',
  'the WebSocket connection': 'the first message must be: isogossip 1 ADDRESS',
};

/** Globals that only Node has, and what a strict Content-Security-Policy forbids. */
const FORBIDDEN = 'require module exports __dirname __filename Buffer process global setImmediate eval'.split(' ');

/** A string this long that occurs twice indicates duplicated code, because the source never repeats one. */
const COPY_CHARS_MIN = 24;

/** Returns a line for each unexpected or missing part of the scripts. */
export function leaks(scripts: Iterable<string>, modules: readonly string[]): string[] {
  const found = new Set(modules.flatMap(unwantedIn).map((what) => `contains ${what}`));
  const times = new Map<string, number>();
  for (const script of scripts) {
    const visit = (node: ts.Node): void => {
      if (ts.isIdentifier(node) && FORBIDDEN.includes(node.text) && !isMemberName(node)) found.add(`uses ${node.text}`);
      if (ts.isCallExpression(node) || ts.isNewExpression(node)) {
        if (node.expression.getText() === 'Function') found.add('makes a Function of a text');
      }
      if (ts.isStringLiteralLike(node) || ts.isTemplateHead(node) || ts.isTemplateMiddleOrTemplateTail(node)) {
        times.set(node.text, (times.get(node.text) ?? 0) + 1);
        if (/^node:\w/.test(node.text)) found.add(`imports ${node.text}`);
      }
      ts.forEachChild(node, visit);
    };
    visit(ts.createSourceFile('page.js', script, ts.ScriptTarget.ESNext, true, ts.ScriptKind.JS));
  }
  for (const [what, marker] of Object.entries(WANTED)) {
    const count = [...times].reduce((sum, [text, more]) => (text.includes(marker) ? sum + more : sum), 0);
    if (count !== 1) found.add(`contains ${what} ${count} times`);
  }
  for (const [text, count] of times) {
    if (count > 1 && text.length >= COPY_CHARS_MIN) found.add(`says twice: ${text}`);
  }
  return [...found].sort();
}

/** A property name is not a reference to the global of that name. */
function isMemberName(node: ts.Identifier): boolean {
  const { parent } = node;
  return (
    (ts.isPropertyAccessExpression(parent) || ts.isPropertyAssignment(parent) || ts.isClassElement(parent)) &&
    parent.name === node
  );
}
