/** The matrix: a row for each suite, a column for each runtime, as Markdown. */

/**
 * Renders `reports`, keyed by runtime name: which suites passed, failed or did not run. It has no counts and no trace,
 * so that it changes only when a suite or a runtime does.
 */
export function matrix(runtimes, reports) {
  const suites = [];
  for (const { results } of Object.values(reports)) {
    // A suite that only some runtimes have is placed after its predecessor in those runtimes.
    let at = 0;
    for (const suite of new Set(results.map((result) => result.suite))) {
      const found = suites.indexOf(suite);
      if (found === -1) suites.splice(at, 0, suite);
      at = (found === -1 ? at : found) + 1;
    }
  }
  const rows = suites.map((suite) => [suite, ...runtimes.map(({ name }) => cell(reports[name], suite))]);
  return table([['suite', ...runtimes.map(({ title }) => title)], ...rows]);
}

const NOT_RUN = 'not run';

function cell(report, suite) {
  if (!report) return NOT_RUN;
  const results = report.results.filter((result) => result.suite === suite);
  if (results.length === 0) return '–';
  const passed = results.filter(({ ok }) => ok).length;
  return passed === results.length ? '✓' : `**${results.length - passed} of ${results.length} failed**`;
}

function table(rows) {
  const widths = rows[0].map((_, column) => Math.max(3, ...rows.map((row) => row[column].length)));
  const line = (row) => `| ${row.map((text, column) => text.padEnd(widths[column])).join(' | ')} |`;
  return [
    line(rows[0]),
    `|${widths.map((width) => '-'.repeat(width + 2)).join('|')}|`,
    ...rows.slice(1).map(line),
  ].join('\n');
}

const BEGIN = '<!-- matrix: written by npm run test:contracts -->';
const END = '<!-- end of matrix -->';

/** A document with its matrix replaced. @throws when it has no place for one. */
export function replaceMatrix(document, text) {
  const [begin, end] = [document.indexOf(BEGIN), document.indexOf(END)];
  if (begin === -1 || end < begin) throw new Error('the document has no place for the matrix');
  return `${document.slice(0, begin + BEGIN.length)}\n${text}\n${document.slice(end)}`;
}
