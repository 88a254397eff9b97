/** The planned times of a cron expression. This is the only file that uses the cron library, and none of its timers. */
import { Cron } from 'croner';
import { errorMessage, GossipError, shorten } from '../../base/errors.js';

export class Timetable {
  readonly #cron: Cron;

  /** @throws GossipError `ERR_OPTION`: the expression or zone is invalid, or no firing follows `nowMs`. */
  constructor(expression: string, timezone: string, nowMs: number) {
    const invalid = (why: string, cause?: unknown) =>
      new GossipError('ERR_OPTION', `cron expression "${shorten(expression, 100)}" ${why}`, { cause });
    try {
      new Intl.DateTimeFormat('en', { timeZone: timezone });
    } catch (cause) {
      const text = `option timezone is "${shorten(timezone, 100)}"; it must be an IANA name such as Europe/Berlin`;
      throw new GossipError('ERR_OPTION', text, { cause });
    }
    // The library would take it for a date.
    if (expression.includes(':')) throw invalid('is invalid: it needs five or six fields, such as "30 2 * * *"');
    try {
      // As in Vixie cron, "30 2,14 * * *" runs once at each time on the days that clocks change.
      this.#cron = new Cron(expression.trim(), { timezone, fixedTimeRule: 'no-wildcard', sloppyRanges: true });
    } catch (cause) {
      throw invalid(`is invalid: ${errorMessage(cause).replace(/^CronPattern: /, '')}`, cause);
    }
    if (this.after(nowMs) === Number.POSITIVE_INFINITY) throw invalid('matches no future date');
  }

  /** Returns the first firing after a time, or `Infinity`. */
  after(ms: number): number {
    if (ms === Number.POSITIVE_INFINITY) return ms;
    return this.#cron.nextRun(new Date(ms))?.getTime() ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the last firing at or before a time, or `-Infinity`. */
  latest(ms: number): number {
    const nextSecond = new Date(Math.floor(ms / 1000) * 1000 + 1000);
    return this.#cron.previousRuns(1, nextSecond)[0]?.getTime() ?? Number.NEGATIVE_INFINITY;
  }
}
