// The figures of docs/performance.md are kept in figures.json. A run replaces the parts that it has measured.
import { readFileSync, writeFileSync } from 'node:fs';
import { PARTS } from './parts.mjs';

const FILE = new URL('figures.json', import.meta.url);

export const readFigures = () => JSON.parse(readFileSync(FILE, 'utf8'));
export const writeFigures = (figures) => writeFileSync(FILE, `${JSON.stringify(figures, null, 2)}\n`);

/**
 * Puts the parts of a report in the place of older ones.
 * @param figures - the rows of each part, `kinds` with the versions of the other systems, and `origins`, which has for
 *   each part `taken` (version, commit, date and machine) and `source` (a fingerprint of the measured code).
 * @param report - what `npm run bench -- --json` prints.
 * @returns the new figures.
 * @throws when the report is one of `--quick`, or a measurement in it has failed.
 */
export function renew(figures, report) {
  if (report.quick) throw new Error('a report of --quick is a look, no figures');
  const { version, cores, cpu, platform, arch, node, commit, source } = report.machine;
  const code = commit ? `${version} (commit ${commit})` : version;
  const taken = `isogossip ${code} on ${report.date}, with ${cores} cores (${cpu}), ${platform} ${arch} and Node ${node}`;
  const kinds = [...new Map([...figures.kinds, ...report.kinds].map((kind) => [kind.name, kind])).values()];

  const renewed = { ...figures, kinds, origins: { ...figures.origins } };
  for (const [part, rows] of Object.entries(report)) {
    if (!Array.isArray(rows) || !(part in PARTS) || PARTS[part].isOptional) continue;
    const failed = rows.filter((row) => row.error);
    if (failed.length > 0)
      throw new Error(`not measured: ${failed.map((row) => `${row.kind ?? part}: ${row.error}`).join('; ')}`);
    if (rows.length === 0) continue;
    renewed[part] = rows.filter(({ isBeside }) => !isBeside);
    renewed.origins[part] = { taken, source };
    if (!PARTS[part].hasOwnOrigin) renewed.taken = taken;
  }
  return renewed;
}

/**
 * @throws unless all parts have the version, commit, date and machine of the latest, because the page states only those.
 *   A part that `hasOwnOrigin` may differ.
 */
export function checkOrigins({ taken, origins }) {
  const older = Object.keys(origins).filter((part) => origins[part].taken !== taken && !PARTS[part]?.hasOwnOrigin);
  if (older.length > 0)
    throw new Error(`some figures are not of ${taken}; run: npm run bench -- --save --only ${older.join()}`);
}
