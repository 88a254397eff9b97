/** Helpers for experiments: converged clusters and table formatting. */
import { createSimulation, type Simulation, type SimulationOptions } from '../../../src/testing/index.js';

/** Tables under one heading, as Markdown. */
interface Report {
  title: string;
  text: string;
  /** The same as plain data, for `--json`. */
  rows?: readonly object[];
}

/** An experiment. `quick` runs a smaller version, and `members` selects one cluster size. */
export type Experiment = (quick: boolean, progress: (line: string) => void, members?: number) => Report;

/** Creates a converged cluster, and runs it until it is idle. */
export function wholeCluster(options: SimulationOptions): Simulation {
  const sim = createSimulation(options);
  sim.connectAll();
  sim.run(3000);
  return sim;
}

/** Returns the value below which `share` of all values lie. */
export function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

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
