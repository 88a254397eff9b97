/**
 * `npm run reference` writes the generated pages of docs/reference/ from the source. With `--check` it writes nothing,
 * and fails if a page is stale. Both fail if a description is empty, or if a docstring states a default that the code
 * does not have.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { loadApi, ROOT, undescribed } from './api.mjs';
import { errorsPage, eventsPage, importsPage } from './lists.mjs';
import { methodsPage } from './methods.mjs';
import { loadMetrics, metricsPage } from './metrics.mjs';
import { optionsPage } from './options.mjs';

const NOTICE = '<!-- Generated from the source by `npm run reference`. Do not edit. -->';

const api = loadApi();
const options = optionsPage(api);
const pages = {
  imports: { page: importsPage(api) },
  options,
  errors: errorsPage(api),
  events: eventsPage(api),
  methods: methodsPage(api, options.anchors),
  metrics: metricsPage(await loadMetrics()),
};

const problems = Object.values(pages).flatMap((result) => result.problems ?? []);
for (const [name, { page }] of Object.entries(pages)) {
  const path = `docs/reference/${name}.md`;
  const text = `${page}\n\n${NOTICE}\n`;
  problems.push(...undescribed(page).map((row) => `${path}: ${row} has no description; give it a docstring`));
  if (!process.argv.includes('--check')) writeFileSync(ROOT + path, text);
  else if (!existsSync(ROOT + path) || readFileSync(ROOT + path, 'utf8') !== text) {
    problems.push(`${path} is stale; run \`npm run reference\``);
  }
}
for (const problem of problems) console.error(problem);
process.exitCode = problems.length > 0 ? 1 : 0;
