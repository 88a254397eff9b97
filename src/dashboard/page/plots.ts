/** Plots of the cluster's traffic. The history is kept in the tab, so the server stores none. */
import { scaleLinear } from 'd3-scale';
import { area, line } from 'd3-shape';
import type { Rates } from '../view.js';
import { element, make, write } from './dom.js';
import { compact, duration } from './format.js';

const PLOTS: Record<keyof Rates, { title: string; series: readonly string[] }> = {
  messages: { title: 'Messages/s', series: ['direct and internal'] },
  broadcasts: { title: 'Broadcasts/s', series: ['sent', 'received'] },
  requests: { title: 'Requests/s', series: ['sent', 'received'] },
  frames: { title: 'Frames/s', series: ['sent', 'received'] },
};
/** The CSS classes of a plot's series. */
const SERIES = ['first', 'second'];
/** The time axis grows through these spans as samples arrive. */
const SPANS_MS = [30_000, 60_000, 120_000, 240_000];
const HISTORY_MS = 600_000;
const MARGIN = { left: 38, right: 4, top: 12, bottom: 20 };

interface Sample {
  readonly atMs: number;
  /** Absent where the curve has a gap. */
  readonly rates?: Rates;
}

/** Creates the plots. Returns the function that adds a sample, which is valid for `intervalMs`. */
export function createPlots(parent: HTMLElement): (sample: Sample, intervalMs: number) => void {
  let samples: Sample[] = [];
  const plots = (Object.keys(PLOTS) as (keyof Rates)[]).map((key) => {
    const { title, series } = PLOTS[key];
    const labels = SERIES.slice(0, series.length).map((name) => element('span', name));
    const svg = make('svg', { role: 'img' });
    const caption = element('figcaption', '', element('strong', '', title), ...labels);
    parent.append(element('figure', '', caption, svg));
    return () => {
      const latest = samples.at(-1)?.rates?.[key];
      for (const [i, label] of labels.entries()) write(label, `${series[i]} ${latest ? compact(latest[i] ?? 0) : '–'}`);
      drawPlot(svg, key, samples);
    };
  });
  const draw = () => {
    for (const plot of plots) plot();
  };
  new ResizeObserver(draw).observe(parent);

  return (sample, intervalMs) => {
    const sinceMs = sample.atMs - (samples.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY);
    // The server has sent the same sample again.
    if (sinceMs < intervalMs / 2) return;
    samples = samples.filter(({ atMs }) => sample.atMs - atMs <= HISTORY_MS);
    if (sinceMs > 4 * intervalMs) samples.push({ atMs: sample.atMs });
    samples.push(sample);
    draw();
  };
}

function drawPlot(svg: SVGElement, key: keyof Rates, samples: readonly Sample[]): void {
  const { clientWidth: width, clientHeight: height } = svg;
  const endMs = samples.at(-1)?.atMs ?? 0;
  const spanMs = SPANS_MS.find((ms) => ms >= endMs - (samples[0]?.atMs ?? 0)) ?? HISTORY_MS;
  const peak = Math.max(0, ...samples.flatMap(({ rates }) => rates?.[key] ?? []));
  const x = scaleLinear([endMs - spanMs, endMs], [MARGIN.left, width - MARGIN.right]);
  const y = scaleLinear([0, Math.max(1, peak)], [height - MARGIN.bottom, MARGIN.top]).nice(3);
  const label = (text: string, left: number, top: number, anchor: string) =>
    make('text', { x: `${left}`, y: `${top}`, 'text-anchor': anchor }, text);

  const axes = y
    .ticks(3)
    .flatMap((tick) => [
      make('line', { x1: `${MARGIN.left}`, x2: `${x(endMs)}`, y1: `${y(tick)}`, y2: `${y(tick)}` }),
      label(compact(tick), MARGIN.left - 6, y(tick) + 4, 'end'),
    ]);
  axes.push(
    label(`${duration(spanMs)} ago`, MARGIN.left, height - 4, 'start'),
    label(duration(spanMs / 2), x(endMs - spanMs / 2), height - 4, 'middle'),
    label('latest', x(endMs), height - 4, 'end'),
  );
  const curves = SERIES.slice(0, PLOTS[key].series.length).flatMap((name, i) => {
    const left = ({ atMs }: Sample) => x(atMs);
    const top = ({ rates }: Sample) => y(rates?.[key][i] ?? 0);
    const defined = ({ rates }: Sample) => rates !== undefined;
    return [
      make('path', { class: `area ${name}`, d: area(left, y(0), top).defined(defined)(samples) ?? '' }),
      make('path', { class: `curve ${name}`, d: line(left, top).defined(defined)(samples) ?? '' }),
    ];
  });
  svg.setAttribute('aria-label', `${PLOTS[key].title} over ${duration(spanMs)}, with a peak of ${compact(peak)}`);
  svg.replaceChildren(...axes, ...curves);
}
