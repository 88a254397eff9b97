/** Helpers for experiments: table formatting. */

/** Tables under one heading, as Markdown. */
interface Report {
  title: string;
  text: string;
  /** The same as plain data, for `--json`. */
  rows?: readonly object[];
}

/** An experiment. `quick` runs a smaller version, and `members` selects one cluster size. */
export type Experiment = (quick: boolean, progress: (line: string) => void, members?: number) => Report;

/** Seconds with two digits. */
export function seconds(ms: number): string {
  return Number.isFinite(ms) ? (ms / 1000).toFixed(2) : '–';
}

/** Percent of a whole. */
export function percent(part: number, whole: number): string {
  return whole > 0 ? `${((part / whole) * 100).toFixed(2)} %` : '–';
}

/** A table in Markdown. */
export function table(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const line = (cells: readonly (string | number)[]) => `| ${cells.join(' | ')} |`;
  return [line(head), line(head.map((_, i) => (i === 0 ? '---' : '---:'))), ...rows.map(line)].join('\n');
}
