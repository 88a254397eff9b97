/** The generated reference refuses a default that the code does not have. `npm run docs` runs it on the real source. */
import { expect, test } from 'vitest';
import { undescribed } from '../../tools/reference/api.mjs';
import { statedValue } from '../../tools/reference/defaults.mjs';
import { withoutInputTypes } from '../../tools/reference/methods.mjs';
import { loadMetrics, metricsPage } from '../../tools/reference/metrics.mjs';
import { optionsPage } from '../../tools/reference/options.mjs';
import { ts } from '../support/typescript.js';

/** The page for a function `open` whose option `waitMs` has this docstring. */
const pageOf = (doc: string, body: string) =>
  pageOfSource(`const SECOND_MS = 1000;
    export function open(options: {\n/** ${doc} */\nwaitMs?: number }) { ${body} }`);

function pageOfSource(text: string) {
  const file = ts.createSourceFile('/open.ts', text, ts.ScriptTarget.ES2022, true);
  const host = { ...ts.createCompilerHost({}), getSourceFile: () => file };
  const checker = ts.createProgram(['/open.ts'], { noLib: true, types: [] }, host).getTypeChecker();
  const module = checker.getSymbolAtLocation(file);
  const exports = module ? checker.getExportsOfModule(module).map((symbol) => ({ name: symbol.name, symbol })) : [];
  return optionsPage({ checker, files: [file], entries: [{ path: 'isogossip', subpath: '.', exports }] });
}

const FORMS = [
  'const { waitMs = 5 * SECOND_MS } = options;',
  'return options.waitMs ?? 5000;',
  'const defaults = { waitMs: 5000 };',
];

test.each(FORMS)('lists a default that matches %s', (body) => {
  const { page, problems } = pageOf('How long to wait. Default: 5 s.', body);
  expect(page).toContain('| `waitMs` | 5 s | How long to wait. |');
  expect(problems).toEqual([]);
});

test.each(FORMS)('reports a default that differs from %s', (body) => {
  expect(pageOf('Default: 6,000.', body).problems).toEqual([expect.stringMatching(/"6,000", but the code has 5000/)]);
});

test('reports a default that it cannot check', () => {
  expect(pageOf('Default: 5 s.', '').problems).toEqual([expect.stringContaining('no default')]);
  expect(pageOf('The default is 5 s.', '').problems).toEqual([expect.stringContaining('write its default')]);
});

test('leaves the reason for a default out', () => {
  const { page } = pageOf('How long to wait. Default: 5,000 ms, as in the Go library.', '');
  expect(page).toContain('| `waitMs` | 5,000 ms | How long to wait. |');
});

test('reports an option without a description', () => {
  expect(undescribed(pageOf('Default: 5 s.', '').page)).toEqual(['`waitMs`']);
  expect(undescribed(pageOf('How long to wait. Default: 5 s.', '').page)).toEqual([]);
});

test.each([
  ['4 MiB, as in Go', 4 * 2 ** 20],
  ['10,000 ms', 10_000],
  ['5 minutes', 300_000],
  ['one day', 86_400_000],
  ['`false`: only follows', false],
  ['`lan`', 'lan'],
  ['2 × `leaseMs`', undefined],
  ['2026-01-01', undefined],
])('reads the value of "%s"', (text, value) => {
  expect(statedValue(text)).toBe(value);
});

test('omits the column of defaults if no option has one', () => {
  expect(pageOf('How long to wait.', '').page).toContain('| `waitMs` | How long to wait. |');
});

test('shows a type of more than one word', () => {
  const { page } = pageOfSource(`export function open(options: {\n/** The mode. */\nmode?: 'a' | 'b' }) {}`);
  expect(page).toContain("| `mode`: `'a' \\| 'b'` | The mode. |");
});

test('links to inherited options once, through the call that has them all', () => {
  const { page, anchors } = pageOfSource(`
    interface A {\n/** First. */\na?: number }
    interface B extends A {\n/** Second. */\nb?: number }
    interface C extends B {\n/** Third. */\nc?: number }
    export function one(options: A) {}
    export function two(options: B) {}
    export function three(options: C) {}
    export function alias(options: C) {}`);
  const [, two, three] = page.split(/### t\w+/);
  expect(two).toContain('It also takes `a` as in [one](#one).');
  expect(three).toContain('It also takes the options of [two](#two).');
  expect(three).not.toContain('[one]');
  expect(anchors.get('alias')).toBe('three');
});

test('omits a low-level call and the options for tests, but checks their defaults', () => {
  const { page, problems } = pageOfSource(`
    export function createSimulation(options: {\n/** Default: 5 s. */\nwaitMs?: number }) {}
    export function open(options: {\n/** A seed. */\nseed?: number;\n/** A name. */\nname?: string }) {}`);
  expect(page).toContain('| `name` |');
  expect(page).not.toMatch(/waitMs|A seed/);
  expect(problems).toEqual([expect.stringContaining('no default')]);
});

test('reports options that only an omitted call describes', () => {
  const { problems } = pageOfSource(`
    interface A {\n/** First. */\na?: number }
    interface B extends A {\n/** Second. */\nb?: number }
    export function createSimulation(options: A) {}
    export function open(options: B) {}`);
  expect(problems).toEqual([expect.stringContaining('remove that from OMITTED')]);
});

test.each([
  ['<T, Input = T>(message: MessageType<T, Input>, data: Input)', '<T>(message: MessageType<T>, data: T)'],
  [
    '<Q, A, QInput = Q, AInput = A>(request: RequestType<Q, A, QInput, AInput>, run: Handler<Q, NoInfer<AInput>>)',
    '<Q, A>(request: RequestType<Q, A>, run: Handler<Q, A>)',
  ],
  ['<State = unknown, Snapshot = unknown>(name: string)', '<State = unknown, Snapshot = unknown>(name: string)'],
])('shows the signature %s without the types of schema inputs', (signature, shown) => {
  expect(withoutInputTypes(signature)).toBe(shown);
});

test('names each metric in exactly one row', async () => {
  const metrics = await loadMetrics();
  const { page, problems } = metricsPage(metrics);
  const cells = page.split('\n').flatMap((line) => /^\| (?:[\w ]+ \| )?(`[^|]*)\|/.exec(line)?.[1] ?? []);
  const named = cells.flatMap((cell) => cell.match(/[\w.]+/g) ?? []);
  const expected = Object.keys(metrics).filter((name) => !name.startsWith('leaf.'));
  expect(named.sort()).toEqual(expected.sort());
  expect(problems).toEqual([]);
});

test('reports an internal metric that no longer exists', async () => {
  const { grafts: _, ...others } = await loadMetrics();
  expect(metricsPage(others).problems).toEqual([expect.stringContaining('grafts')]);
});
