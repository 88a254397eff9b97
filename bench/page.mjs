// @ts-check
// `node bench/page.mjs [REPORT.json ...]` merges reports into figures.json, and writes the files that show figures.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readFigures, renew, writeFigures } from './figures.mjs';
import { generatedFiles } from './page-files.mjs';
import { root } from './processes.mjs';

const reports = process.argv.slice(2).map((path) => JSON.parse(readFileSync(path, 'utf8')));
const figures = reports.reduce(renew, readFigures());
writeFigures(figures);
const files = generatedFiles(figures, (path) => readFileSync(join(root, path), 'utf8'));
for (const [path, text] of Object.entries(files)) writeFileSync(join(root, path), text);
