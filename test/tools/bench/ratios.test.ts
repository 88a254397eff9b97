/** Paired ratios, and the rules by which the page publishes them. */
import { expect, test } from 'vitest';
import { detection, largeTables } from '../../../bench/page-members.mjs';
import { ratioTable } from '../../../bench/page-ratios.mjs';
import { compare, comparePair } from '../../../bench/ratios.mjs';

const page = (mustAgree: boolean, ...runs: number[][]) =>
  ratioTable(runs.map((ratios) => ({ what: 'chat', peer: 'other', mustAgree, ratios })));

test('each instance gets the median ratio of its rounds', () => {
  const systems = ['own', 'own', 'other'].map((name) => ({ name }));
  const values = [
    [2, 200, 90],
    [3, 300, 30],
    [1, 100, 10],
  ];
  expect(compare({ what: 'chat', unit: 'µs' }, systems, values, 'own', ['other', 'skipped'])).toMatchObject([
    { peer: 'other', ratios: [2, 3] },
  ]);
});

test('a range covers all runs, and losses are bold', () => {
  expect(page(false, [1.3, 1.4], [2, 2.1], [0.9, 1])).toContain('| **0.90–2.10** |');
  expect(page(false, [0.6], [0.7], [0.5])).toContain('| 0.50–0.70 |');
});

test('instances that differ are published with a note', () => {
  expect(page(false, [0.5, 0.58])).toMatch(/0.50–0.58 †.*over 15 %/s);
  expect(page(false, [0.5, 0.57])).not.toContain('†');
});

test('wins and losses need the same three agreeing runs', () => {
  expect(page(true, [2], [2.2], [2.48])).toContain('| **2.00–2.48** |');
  expect(page(true, [0.5], [0.55], [0.62])).toContain('| 0.50–0.62 |');
  expect(page(true, [2], [2.2], [2.52])).toContain('| **above 1** ‡ |');
  expect(page(true, [0.5], [0.55], [0.63])).toContain('| below 1 ‡ |');
  expect(page(true, [0.5], [0.5])).not.toContain('0.50');
});

test('detection shows missed failures and false alarms', () => {
  const row = { kind: 'isogossip', members: 3, fault: 'paused', capS: 25 };
  const text = detection([
    { ...row, allS: 3, wrong: 0 },
    { ...row, wrong: 1 },
  ]);
  expect(text).toContain('| 3.00–over 25 |');
  expect(text).toContain('isogossip ended with a healthy member marked dead');
});

test('pairs and large tables need agreeing runs too', () => {
  const pair = (ours: number) => comparePair({ what: 'send', unit: 'µs' }, 'other', [[ours], [10]]);
  expect(ratioTable([20, 22, 24].flatMap(pair))).toContain('| **2.00–2.40** |');
  expect(ratioTable([8, 10, 12].flatMap(pair))).toContain('| ‡ |');
  const cost = (value: number) => ({ of: 'store', size: 10, what: 'write', value });
  expect(largeTables([20, 22, 24].map(cost))).toContain('| 20.0–24.0 |');
  expect(largeTables([8, 10, 12].map(cost))).toContain('| the runs differ |');
});

test('rows that compare with another build are marked', () => {
  const systems = [{ name: 'own' }, { name: 'older', beside: 'own' }];
  expect(compare({ what: 'chat', unit: 'µs' }, systems, [[1], [2]], 'own', [])).toMatchObject([{ isBeside: true }]);
});
