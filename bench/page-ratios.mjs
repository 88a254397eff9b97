// Tables of paired ratios in docs/performance.md.
import { distinct, paragraphs, range, table } from './page-format.mjs';
import { INSTANCES_SPREAD_MAX, judge, RUNS_SPREAD_MAX } from './ratios.mjs';
import { median } from './statistics.mjs';

/** A line for each measurement, and a column for each peer. A cell covers every instance in every run. */
export function ratioTable(rows) {
  const peers = distinct(rows.map(({ peer }) => peer));
  const notes = new Set();
  const cell = (what, peer) => {
    const runs = rows.filter((row) => row.what === what && row.peer === peer);
    if (runs.length === 0) return '–';
    const ratios = runs.flatMap((run) => run.ratios);
    const { isPublished, isUneven } = judge(runs);
    if (!isPublished) {
      notes.add(`‡ The runs differ by over ${100 * RUNS_SPREAD_MAX} %, so there is no figure.`);
      if (Math.min(...ratios) > 1) return '**above 1** ‡';
      return Math.max(...ratios) < 1 ? 'below 1 ‡' : '‡';
    }
    if (isUneven)
      notes.add(`† Two instances of isogossip differ by over ${100 * INSTANCES_SPREAD_MAX} % within a run.`);
    return `${median(ratios) > 1 ? `**${range(ratios)}**` : range(ratios)}${isUneven ? ' †' : ''}`;
  };
  const body = distinct(rows.map(({ what }) => what)).map((what) => [what, ...peers.map((peer) => cell(what, peer))]);
  return paragraphs(table(['isogossip ÷', ...peers], body), ...notes);
}
