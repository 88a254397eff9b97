// Numbers and tables as Markdown, for docs/performance.md.

export const number = (value, digits = 0) =>
  value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });
export const significant = (value) => number(value, value >= 100 ? 0 : value >= 10 ? 1 : value >= 0.1 ? 2 : 3);
export const range = (values, show = significant) =>
  distinct([Math.min(...values), Math.max(...values)].map((value) => show(value))).join('–');
export const table = (head, rows) =>
  [head, head.map((_, i) => (i === 0 ? '---' : '---:')), ...rows].map((row) => `| ${row.join(' | ')} |`).join('\n');
export const paragraphs = (...texts) => texts.filter(Boolean).join('\n\n');
export const distinct = (values) => [...new Set(values)];
export const list = (texts) => new Intl.ListFormat('en-GB').format(texts);

/** A section is left out if it has no figures. */
export const section = (title, rows, write) => rows?.length > 0 && `## ${title}\n\n${write(rows)}`;
