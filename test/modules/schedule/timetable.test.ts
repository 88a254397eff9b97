import { expect, test } from 'vitest';
import { Parser, Timetable } from '../../../src/modules/schedule/timetable.js';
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
  ['/5 * * * *', false],
  ['0 /5 * * * *', false],
  ['* /5 * * *', false],
  ['0 0 12 * * ?', false],
  ['0 0 12 ? * MON', false],
  ['0 * /2 * * *', true],
  ['0 12 ? * * *', true],
])('accepts "%s" (warning: %s)', (expression, warns) => {
  expect(new Timetable(expression, 'UTC', 0).warning !== undefined).toBe(warns);
});

test.each([
  ['BST', 'Asia/Dhaka'],
  ['bst', 'Asia/Dhaka'],
  ['Ast', 'America/Anchorage'],
  ['PST', 'America/Los_Angeles'],
])('the abbreviation %s warns that it means %s', (zone, meant) => {
  const timetable = new Timetable('0 9 1 7 *', zone, 0);
  expect(timetable.warning).toContain(`"${zone}", which means ${meant} here`);
  expect(timetable.after(0)).toBe(new Timetable('0 9 1 7 *', meant, 0).after(0));
});

test.each(['UTC', 'utc', 'GMT', 'CET', 'cet', 'EST', 'MST', 'HST', 'PRC', 'GB', 'EST5EDT', 'Europe/London'])(
  'the IANA name %s causes no warning',
  (zone) => expect(new Timetable('@daily', zone, 0).warning).toBeUndefined(),
);

test('an abbreviation does not hide the warning about an expression', () => {
  expect(new Timetable('0 * /2 * * *', 'BST', 0).warning).toMatch(/Asia\/Dhaka.*has a space before/);
});

test('many schedules warn once of each abbreviation', () => {
  const parser = new Parser();
  const warns = (zone: string) => new Timetable('@daily', zone, 0, parser).warning !== undefined;
  expect(['PST', 'PST', 'pst', 'BST'].filter(warns)).toEqual(['PST', 'BST']);
});
