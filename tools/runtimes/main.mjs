/**
 * `npm run test:contracts`: the contracts in every runtime that comes from npm, or from the
 * distribution. Prints a matrix; once every runtime has run the same code, docs/reference/runtimes-matrix.md gets it.
 *
 * Arguments: `npm` or `apt`, or names of runtimes (default: all); `--outputFile.json=FILE` for a summary as vitest's reporter writes it.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { installBrowsers } from './apt.mjs';
import { root } from './bundle.mjs';
import { matrix, replaceMatrix } from './matrix.mjs';
import { failures, runContracts, storedReports } from './run.mjs';
import { runtimes } from './runtimes.mjs';

const REPORT_OPTION = '--outputFile.json=';
const options = process.argv.slice(2).filter((one) => one.startsWith('--'));
const names = process.argv.slice(2).filter((one) => !one.startsWith('--'));
const wanted = runtimes.filter((one) => names.length === 0 || names.includes(one.name) || names.includes(one.from));
if (wanted.length === 0) throw new Error(`name npm, apt, or any of ${runtimes.map(({ name }) => name).join(', ')}`);

if (wanted.some(({ from }) => from === 'apt')) installBrowsers();

const { outcomes, code } = await runContracts(wanted, (text) => console.log(text));
const failed = wanted.flatMap((runtime) => failures(runtime, outcomes.get(runtime.name)));
let passedCount = 0;
for (const { report } of outcomes.values()) passedCount += report?.results.filter(({ ok }) => ok).length ?? 0;

const reports = await storedReports(runtimes, code);
const text = matrix(runtimes, reports);
console.log(`\n${text}\n`);
const traces = new Set(Object.values(reports).map(({ trace }) => trace));
if (traces.size > 1) failed.push(`one seed has ${traces.size} traces: the core is not the same in all runtimes`);
const whole = runtimes.every(({ name }) => reports[name]?.results.every(({ ok }) => ok));
if (whole && failed.length === 0) await keep(text);
for (const failure of failed) console.error(`FAILED ${failure}\n`);
console.log(`${passedCount} passed, ${failed.length} failed`);
process.exitCode = failed.length === 0 ? 0 : 1;
const file = options.find((one) => one.startsWith(REPORT_OPTION))?.slice(REPORT_OPTION.length);
if (file) {
  const assertionResults = failed.map((text) => ({ status: 'failed', fullName: text, failureMessages: [] }));
  const testResults = [{ name: 'contracts', assertionResults }];
  await writeFile(file, JSON.stringify({ numPassedTests: passedCount, numFailedTests: failed.length, testResults }));
}

/** Writes the matrix to the docs. In CI, it must already be up to date. */
async function keep(table) {
  const path = 'docs/reference/runtimes-matrix.md';
  const before = await readFile(root + path, 'utf8');
  const after = replaceMatrix(before, table);
  if (after === before) return;
  if (process.env.CI) failed.push(`${path} has another matrix: npm run test:contracts writes it`);
  else await writeFile(root + path, after);
}
