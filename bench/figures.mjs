// The figures of docs/performance.md are kept in figures.json. A run renews what it has measured and leaves the rest.
import { readFileSync, writeFileSync } from 'node:fs';

const FILE = new URL('figures.json', import.meta.url);
/** The lists in a report that are not rows of the page. */
const NO_FIGURES = ['kinds', 'skipped', 'leaves', 'compression', 'durable'];

export const readFigures = () => JSON.parse(readFileSync(FILE, 'utf8'));
export const writeFigures = (figures) => writeFileSync(FILE, `${JSON.stringify(figures, null, 2)}\n`);

/**
 * Puts the rows of a report in the place of older ones. A library that the run did not measure keeps its rows.
 * @param figures - `{ taken, source, kinds }` and the rows of each part. Each row has its own `taken` (date and
 *   machine) and `source` (a fingerprint of the measured code).
 * @param report - what `npm run bench -- --json` prints, or `npm run sim -- --experiment growth --json`.
 * @returns the new figures.
 * @throws when the report is one of `--quick`, or a measurement in it has failed.
 */
export function renew(figures, report) {
  if (report.quick) throw new Error('a report of --quick is a look, no figures');
  const { cores, cpu, platform, arch, node, source } = report.machine;
  const taken = `${report.date}, ${cores} cores (${cpu}), ${platform} ${arch}, Node ${node}`;
  const named = (name) => report.kinds.find((kind) => kind.name === name);
  const kinds = figures.kinds.map((kind) => named(kind.name) ?? kind);
  kinds.push(...report.kinds.filter(({ name }) => !kinds.some((kind) => kind.name === name)));
  const place = (row) => kinds.findIndex(({ name }) => name === row.kind);

  const renewed = { ...figures, taken, source, kinds };
  for (const [part, rows] of Object.entries(report)) {
    if (!Array.isArray(rows) || NO_FIGURES.includes(part)) continue;
    const failed = rows.filter((row) => row.error);
    if (failed.length > 0)
      throw new Error(`not measured: ${failed.map((row) => `${row.kind ?? part}: ${row.error}`).join('; ')}`);
    if (rows.length === 0) continue;
    const kept = (figures[part] ?? []).filter(({ kind }) => kind && !rows.some((row) => row.kind === kind));
    renewed[part] = [
      ...rows.filter(({ isBeside }) => !isBeside).map((row) => ({ ...row, taken, source })),
      ...kept,
    ].sort((a, b) => a.members - b.members || place(a) - place(b));
  }
  return renewed;
}

/**
 * Says which rows are from other code, or another day or machine, than the newest figures; empty when none is.
 * A row may name the `release` that it measured.
 */
export function older(rows, { taken, source }) {
  const origin = (row) => {
    const [date, ...host] = row.taken.split(', ');
    const code = row.source === source ? '' : ` with ${row.release ?? 'earlier code'}`;
    return `on ${date}${code}${taken.endsWith(host.join(', ')) ? '' : ` (${host.join(', ')})`}`;
  };
  const earlier = rows.filter((row) => row.taken !== taken || row.source !== source);
  const origins = [...new Set(earlier.map(origin))];
  const sentences = origins.map((text) => {
    const some = earlier.filter((row) => origin(row) === text);
    if (some.length === rows.length) return `Measured ${text}.`;
    const names = new Set(some.map(({ kind, what }) => `"${kind ?? what.split(/: |, \d[\d,]*\/s/)[0]}"`));
    return `${new Intl.ListFormat('en-GB').format(names)}: measured ${text}.`;
  });
  return sentences.join(' ');
}
