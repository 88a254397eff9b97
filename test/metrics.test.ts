/** One table names all that members count and measure: what counts a name that is not there fails here. */

import { readFileSync } from 'node:fs';
import client from 'prom-client';
import type { Expression, Node } from 'typescript';
import { expect, test } from 'vitest';
import { noStats } from '../src/cluster/stats.js';
import { metrics } from '../src/metrics.js';
import { page } from '../tools/metrics.mjs';
import { alone } from './support/cluster-harness.js';
import { ts } from './support/typescript.js';

/** The names that the code of a folder counts, wherever a text is passed to a function that counts. */
function counted(folder: string): string[] {
  const names: string[] = [];
  const texts = (node: Expression): string[] => {
    if (ts.isStringLiteral(node)) return [node.text];
    if (ts.isConditionalExpression(node)) return [...texts(node.whenTrue), ...texts(node.whenFalse)];
    return [];
  };
  const visit = (node: Node): void => {
    const [first] = ts.isCallExpression(node) ? node.arguments : [];
    if (first && /(^|[.#])(count|drop)$/.test((node as never as { expression: Node }).expression.getText())) {
      names.push(...texts(first));
    }
    ts.forEachChild(node, visit);
  };
  for (const path of ts.sys.readDirectory(folder, ['.ts'], ['**/metrics.ts'])) {
    visit(ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.ES2022, true));
  }
  // `members.count('alive')` asks how many there are.
  return names.filter((name) => !/^(alive|suspect|leaving|dead)$/.test(name));
}

test('each name that the source counts is in src/cluster/metrics.ts, with its unit and help', () => {
  const own = ['src/protocol', 'src/cluster', 'src/gateway'].flatMap(counted);
  const carriers = counted('src/transport').map((name) => `transport.${name}`);
  expect(own.length).toBeGreaterThan(80);
  expect(carriers.length).toBeGreaterThan(30);
  expect([...own, ...carriers].filter((name) => !(name in metrics))).toEqual([]);
});

test('stats() starts with exactly the names of the metrics table', async () => {
  const [, member] = await alone();
  expect(Object.keys(member.stats()).sort()).toEqual(Object.keys(metrics).sort());
  expect(member.stats()).toMatchObject({ replays: 0, 'transport.badFrames': 0, 'store.cells': 0 });
});

test('a page reads 0 for what was not counted yet, without a list of names', () => {
  const stats = Object.assign(noStats([]), { members: 2 });
  expect([stats.members, stats.replays, stats.waiting]).toEqual([2, 0, 0]);
  expect(`${JSON.stringify(stats)} ${stats}`).toBe('{"members":2} [object Object]');
});

test('docs/metrics.md is what node tools/metrics.mjs writes', () => {
  expect(readFileSync('docs/metrics.md', 'utf8')).toBe(page(metrics));
});

test('the lines for prom-client register each metric with its value at the scrape', async () => {
  const [, code = ''] = /```js\n([\s\S]+?)```/.exec(page(metrics)) ?? [];
  const stats = { ...noStats(Object.keys(metrics)), membersAlive: 3, 'transport.badFrames': 5 };
  new Function('client', 'metrics', 'cluster', code.replace(/^import .*$/gm, ''))(client, metrics, {
    stats: () => stats,
  });
  stats.membersAlive = 4;
  for (const _ of [1, 2]) {
    const text = await client.register.metrics();
    expect(text).toContain('# TYPE isogossip_members_alive gauge\nisogossip_members_alive 4\n');
    expect(text).toContain(
      '# TYPE isogossip_transport_bad_frames_total counter\nisogossip_transport_bad_frames_total 5\n',
    );
  }
});
