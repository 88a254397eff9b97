/** A member loads few files, as each costs Node up to a millisecond. Other runtimes' entries load no Node modules. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'vitest';
import { sources } from '../../../tools/entries.mjs';
import { builtSources } from '../../support/io/built-sources.js';

/** The files and `node:` modules that these entries load. */
function loaded(...entries: string[]): string[] {
  const found = new Set<string>();
  const walk = (file: URL) => {
    if (found.has(file.href)) return;
    found.add(file.href);
    if (file.protocol === 'node:') return;
    for (const [, path] of readFileSync(file, 'utf8').matchAll(/^(?:import|export|\}).*"((?:\.|node:)[^"]*)";$/gm)) {
      walk(new URL(path as string, file));
    }
  };
  for (const entry of entries) walk(new URL(`../../../dist/${entry}`, import.meta.url));
  return [...found];
}

test('a member over sockets starts from eight files', () => {
  const files = loaded('index.node.js', 'transport/socket/socket.node.js').filter((one) => !one.startsWith('node:'));
  assert.equal(files.length, 8, files.join('\n'));
});

test('every file that an entry loads exists', () => {
  const entries = sources.map((source: string) => source.replace(/^src\//, '').replace(/\.ts$/, '.js'));
  assert.ok(loaded(...entries).length > entries.length);
});

test('entries for workers load no Node modules', () => {
  const entries = [
    'index.js',
    'gateway/gateway.js',
    'transport/http/http.js',
    'transport/memory.js',
    'transport/websocket/websocket.js',
  ];
  assert.deepEqual(
    loaded(...entries).filter((one) => one.startsWith('node:')),
    [],
  );
});

test('no source module is in two built files', () => {
  const modules = Object.values(builtSources()).flat();
  assert.ok(modules.includes('src/base/errors.ts'));
  assert.deepEqual(
    modules.filter((one, at) => modules.indexOf(one) !== at),
    [],
  );
});
