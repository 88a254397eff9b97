/**
 * Logs the joins, suspicions, deaths and leaves of other members. The lines are below `warn`, so they reach neither
 * the default logger nor `health()`.
 */
import { sleep } from '../base/deadline.js';
import type { Evidence, Observed } from '../protocol/context.js';
import { type ChangeType, evidenceText } from './journal.js';
import type { Shell } from './shell.js';

/** The lines with one message in an interval. Source: guess, a rolling restart of 20 servers a minute. */
const LINES_MAX = 20;
const INTERVAL_MS = 60_000;

/** The verb of each message, and its reason unless this member has found the evidence. */
const TEXTS: Record<ChangeType, readonly [verb: string, reason: string]> = {
  joined: ['joined', 'it is new to this member, or back after a leave'],
  suspect: ['suspected', 'it was reported as suspect'],
  alive: ['recovered', 'it has announced that it is alive'],
  dead: ['died', 'it was reported as dead'],
  left: ['left', 'it has announced its leave'],
};

export class MembershipLog {
  /** By message, so that many suspicions do not hide a death, nor many leaves a server. */
  readonly #intervals = new Map<string, { endMs: number; count: number }>();

  constructor(private readonly shell: Shell) {}

  /** Call it while the core handles an input. */
  write(type: ChangeType, { id, address, via }: Observed, by?: string, evidence?: Evidence): void {
    const { core, logger, options, closed } = this.shell;
    if (id === core.self.id || !options.logger) return;
    const [verb, fallback] = TEXTS[type];
    const message = `${via ? 'leaf' : 'member'} ${verb}`;
    const level = via ? 'debug' : 'info';
    const last = this.#intervals.get(message);
    const interval = last && core.nowMs < last.endMs ? last : { endMs: core.nowMs + INTERVAL_MS, count: 0 };
    this.#intervals.set(message, interval);
    if (++interval.count <= LINES_MAX) {
      const reason = evidence ? evidenceText(evidence) : fallback;
      const accuser = by && (type === 'suspect' || type === 'dead') && { by };
      // As an effect, because the application's logger must not run in the middle of a change.
      core.emit({ type: 'log', level, message, fields: { id, ...(via ? { via } : { address }), reason, ...accuser } });
    } else if (interval.count === LINES_MAX + 1) {
      void sleep(options.clock, interval.endMs - core.nowMs, { signals: [closed] }).then(() =>
        logger[level]('more membership changes were not logged', {
          change: message,
          count: interval.count - LINES_MAX,
        }),
      );
    }
  }
}
