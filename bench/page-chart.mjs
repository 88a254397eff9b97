// @ts-check
// The sizing table as a bar chart. It has its own background, so it reads on light and dark pages.
const COLORS = ['#2563b0', '#8c959f', '#c2691a'];
const WIDTH = 600;
const [LEFT, TOP] = [105, 80];
/** Leaves room for the longest label. */
const BAR_MAX = 340;
const [ROW, GAP] = [22, 16];

/** @param {import('./page-sizing.mjs').Series[]} series @returns the text of an SVG file. */
export function chart(series) {
  const sizes = series[0]?.ranges.map(({ servers }) => servers) ?? [];
  const highest = Math.max(1, ...series.flatMap(({ ranges }) => ranges.map(({ high }) => high)));
  const length = (/** @type {number} */ rate) => Math.round((BAR_MAX * rate) / highest);
  const top = (/** @type {number} */ group) => TOP + group * (series.length * ROW + GAP);
  const height = top(sizes.length) + 24;

  const legend = series.flatMap(({ label }, i) => [
    `<rect x="${16 + 180 * i}" y="46" width="14" height="14" fill="${COLORS[i]}"/>`,
    `<text x="${36 + 180 * i}" y="58">${label}</text>`,
  ]);
  const bars = series.flatMap(({ ranges }, i) =>
    ranges.flatMap(({ low, high, text }, group) => {
      const y = top(group) + i * ROW;
      const bar = `x="${LEFT}" y="${y}" height="${ROW - 4}" fill="${COLORS[i]}"`;
      return [
        `<rect ${bar} width="${length(high)}" opacity="0.4"/>`,
        `<rect ${bar} width="${length(low)}"/>`,
        `<text x="${LEFT + length(high) + 6}" y="${y + 14}">${text}</text>`,
      ];
    }),
  );
  const title = 'Highest rate of the cluster, in chat messages per second';
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" font-family="system-ui, sans-serif" font-size="14" fill="#1f2328">`,
    `<title>${title}</title>`,
    `<rect width="${WIDTH}" height="${height}" rx="12" fill="#fff"/>`,
    `<text x="16" y="30" font-size="16" font-weight="600">${title}</text>`,
    ...legend,
    ...sizes.map(
      (size, group) => `<text x="16" y="${top(group) + (series.length * ROW) / 2 + 3}">${size} servers</text>`,
    ),
    ...bars,
    `<text x="16" y="${height - 16}" fill="#59636e">The pale end of a bar runs from the lowest to the highest result.</text>`,
    '</svg>\n',
  ].join('\n');
}
