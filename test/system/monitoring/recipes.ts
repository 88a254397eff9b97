/** The files that the monitoring page has its reader save. */
import { blocksOf, ROOT } from '../../support/io/docs.js';

export const MONITORING_PAGE = 'docs/operate/monitoring.md';

/** Inside the repository, where `isogossip` is this package. */
export const FOLDER = `${ROOT}dist.monitoring/`;

export const recipes = new Map(blocksOf(MONITORING_PAGE).flatMap(({ file, code }) => (file ? [[file, code]] : [])));

export function recipe(file: string): string {
  const code = recipes.get(file);
  if (!code) throw new Error(`${MONITORING_PAGE} has no ${file}`);
  return code;
}
