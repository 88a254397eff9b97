import { expect, test } from 'vitest';
import { Timetable } from '../../../src/modules/schedule/timetable.js';
import { code } from '../../support/cluster-harness.js';

function firings(expression: string, from: string, count: number): string[] {
  let atMs = Date.parse(from);
  const timetable = new Timetable(expression, 'Europe/Berlin', atMs);
  return Array.from({ length: count }, () => {
    atMs = timetable.after(atMs);
    expect([timetable.latest(atMs), timetable.latest(atMs + 999)]).toEqual([atMs, atMs]);
    return new Date(atMs).toISOString().slice(5, 16);
  });
}

test('a time that daylight saving skips fires after the gap', () => {
  expect(firings('30 2 * * *', '2026-03-28T00:00Z', 3)).toEqual(['03-28T01:30', '03-29T01:00', '03-30T00:30']);
});

test('a time that occurs twice fires only once', () => {
  expect(firings('30 2,14 * * *', '2026-10-25T00:00Z', 2)).toEqual(['10-25T00:30', '10-25T13:30']);
  expect(firings('30 2 * * *', '2026-10-25T01:10Z', 1)).toEqual(['10-26T01:30']);
});

test('an interval continues through the repeated hour', () => {
  expect(firings(' 0/30 * * * *\r\n', '2026-10-25T00:10Z', 3)).toEqual(['10-25T00:30', '10-25T01:00', '10-25T01:30']);
});

test.each([
  ['61 * * * *', 'UTC', /"61 \* \* \* \*" is invalid/],
  ['every day', 'UTC', /five, six/],
  ['02:30', 'UTC', /five or six fields/],
  ['0 0 31 2 *', 'UTC', /matches no future date/],
  ['* /5 * * * *', 'UTC', /did you mean "\*\/5 \* \* \* \*"/],
  ['0 12 * * ? *', 'UTC', /did you mean "0 12 \* \* \*"/],
  ['@daily', '', /IANA name/],
  ['@daily', 'Berlin', /IANA name/],
])('rejects "%s" in the zone %s', (expression, zone, message) => {
  expect(() => new Timetable(expression, zone, 0)).toThrow(code('ERR_OPTION', message));
});

test.each([
  '/5 * * * *',
  '0 /5 * * * *',
  '0 0 /2 * * *',
  '* /5 * * *',
  '0 0 12 * * ?',
  '0 0 12 ? * MON',
  '0 0 12 ? * FRI#3',
  '0 0 12 ? * */2',
  '0 0 9 1 * ?',
  '0 9 * * 1-5',
  '0 0 9 * * 6',
])('accepts "%s"', (expression) => {
  expect(new Timetable(expression, 'UTC', 0).after(0)).toBeGreaterThan(0);
});

test.each([
  ['0 * /2 * * *', ['0 */2 * * *', '0 * */2 * * *']],
  ['0 9-17 /2 * * *', ['0 9-17/2 * * *', '0 9-17 */2 * * *']],
  ['0 12 ? * * *', ['0 12 * * *']],
  ['0 18 ? * 2-6 *', ['0 18 * * MON-FRI']],
  ['0 0 9 ? * 6', ['0 0 9 * * 6', '0 0 9 ? * FRI']],
  ['0 0 9 ? * 6L', ['0 0 9 * * 6L', '0 0 9 ? * FRIL']],
  ['0 0 9 ? * 6#3', ['0 0 9 * * 6#3', '0 0 9 ? * FRI#3']],
  ['0 0 9 ? * MON,6 *', ['0 0 9 * * MON,6 *', '0 0 9 ? * MON,FRI *']],
  ['0 9 ? * 1,7', ['0 9 * * 1,7', '0 9 ? * SUN,SAT']],
  ['0 0 9 ? * 0', ['0 0 9 * * 0']],
])('refuses "%s", and names valid spellings', (expression, spellings) => {
  const text = new RegExp(spellings.map((one) => `"${one.replaceAll(/[*?]/g, '\\$&')}"`).join('.*'));
  expect(() => new Timetable(expression, 'UTC', 0)).toThrow(code('ERR_OPTION', text));
  for (const one of spellings) expect(new Timetable(one, 'UTC', 0).after(0)).toBeGreaterThan(0);
});

test.each([
  ['BST', /"BST".*Europe\/London/],
  ['ist', /"ist".*Asia\/Kolkata/],
  ['PST', /America\/Los_Angeles/],
  ['ART', /abbreviation.*IANA name/],
])('refuses the abbreviation %s', (zone, message) => {
  expect(() => new Timetable('@daily', zone, 0)).toThrow(code('ERR_OPTION', message));
});

test.each(['UTC', 'utc', 'GMT', 'CET', 'cet', 'EST', 'MST', 'HST', 'PRC', 'GB', 'EST5EDT', 'Europe/London'])(
  'accepts the IANA name %s',
  (zone) => expect(new Timetable('@daily', zone, 0).after(0)).toBeGreaterThan(0),
);

test('the plan changes with the zone, but not with spaces', () => {
  const planOf = (expression: string, zone: string) => new Timetable(expression, zone, 0).plan;
  expect(planOf(' 30  2 * * *', 'UTC')).toBe(planOf('30 2 * * *', 'UTC'));
  expect(planOf('30 2 * * *', 'Europe/London')).not.toBe(planOf('30 2 * * *', 'UTC'));
});
