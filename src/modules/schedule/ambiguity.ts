/** Finds zones and expressions that the cron library accepts, but that mean other times to many of their authors. */

/** The IANA names that have three letters. Source: the time zone database. */
const SHORT_NAMES = /^(CET|EET|EST|GMT|HST|MET|MST|PRC|ROC|ROK|UCT|UTC|WET)$/;
/** What common abbreviations stand for. */
const ZONES: Readonly<Record<string, string>> = {
  AST: 'America/Halifax or Asia/Riyadh',
  BST: 'Europe/London or Asia/Dhaka',
  CST: 'America/Chicago or Asia/Shanghai',
  IST: 'Asia/Kolkata, Europe/Dublin or Asia/Jerusalem',
  JST: 'Asia/Tokyo',
  PST: 'America/Los_Angeles or Asia/Manila',
};
const WEEKDAYS = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];
/** The number of a weekday, but not a step (`/2`) or a week of the month (`#3`). */
const WEEKDAY_NUMBER = /(?<![/#\d])\d+/g;

/**
 * Node and Deno accept Java's abbreviations, in which BST is Bangladesh and AST is Alaska.
 * @returns the message of the error, if the zone is one.
 */
export function findAmbiguousZone(timezone: string): string | undefined {
  const name = timezone.toUpperCase();
  if (!/^[A-Z]{3}$/.test(name) || SHORT_NAMES.test(name)) return undefined;
  const fix = `write the IANA name of the zone that you mean, such as ${ZONES[name] ?? 'Europe/Berlin'}`;
  return `option timezone is the abbreviation "${timezone}", and abbreviations are ambiguous; ${fix}`;
}

/** @returns what is ambiguous about an expression, and its plain spelling. */
export function findAmbiguity(fields: readonly string[]): string | undefined {
  return findSpace(fields) ?? findEventBridge(fields) ?? findQuartz(fields);
}

/** A stray space shifts the fields by one, so that a job runs 24 or 60 times too often. */
function findSpace(fields: readonly string[]): string | undefined {
  const typed = fields.join(' ');
  // With or without their space, "0 /5 * * * *" and "0 0 /2 * * *" mean the same times.
  if (fields.length < 6 || !typed.includes(' /') || /^(0 ){1,2}\/\d+( \*)+$/.test(typed)) return undefined;
  const [joined, apart] = ['/', ' */'].map((text) => typed.replaceAll(' /', text));
  return `has a space before "/"; did you mean "${joined}"? If the step is a field of its own, write "${apart}"`;
}

/** Amazon EventBridge has a year in place of the seconds, and a "?" as one of its two days. */
function findEventBridge(fields: readonly string[]): string | undefined {
  const [, , day, , weekday = '', year] = fields;
  if (fields.length !== 6 || fields.filter((field) => field === '?').length !== 1) return undefined;
  if (weekday !== '?' && day !== '?') return undefined;
  const meant = [...fields.slice(0, 4), toNames(weekday)].join(' ').replace('?', '*');
  const text = `looks like Amazon EventBridge's form, but six fields start with seconds here; did you mean "${meant}"?`;
  return year === '*' ? text : `${text} It has no year.`;
}

/** Quartz requires a "?", and counts weekdays from Sunday as 1. Spring allows a "?", and counts from 0, as we do. */
function findQuartz(fields: readonly string[]): string | undefined {
  const at = fields.length === 5 ? 4 : 5;
  const weekday = fields[at] ?? '';
  if (!fields.includes('?') || !weekday.match(WEEKDAY_NUMBER)) return undefined;
  const quartz = fields.map((field, index) => (index === at ? toNames(field) : field)).join(' ');
  const own = `write "${fields.join(' ').replaceAll('?', '*')}" if Sunday is 0`;
  const fix = toNames(weekday).match(WEEKDAY_NUMBER) ? own : `${own}, or "${quartz}" if Sunday is 1, as in Quartz`;
  return `has a "?" and a weekday number, which schedulers count differently; ${fix}`;
}

/** Replaces the numbers of weekdays that count from Sunday as 1. */
function toNames(weekday: string): string {
  return weekday.replace(WEEKDAY_NUMBER, (number) => WEEKDAYS[Number(number) - 1] ?? number);
}
