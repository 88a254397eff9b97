/** Formats numbers and durations for the dashboard's page. */

/** Returns an exact number, such as `1,024`. */
export const count = (value: number): string => value.toLocaleString('en');

/** Returns a number with three digits and an SI prefix, such as `1.02k`. */
export function compact(value: number): string {
  const power = Math.max(0, Math.min(3, Math.floor(Math.log10(value * 1.0005) / 3)));
  const scaled = Number((value / 1000 ** power).toPrecision(3));
  return `${Number(scaled.toFixed(2))}${['', 'k', 'M', 'G'][power]}`;
}

/** Returns a rounded duration, such as `12 s`. */
export function duration(ms: number): string {
  const seconds = Math.round(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}
