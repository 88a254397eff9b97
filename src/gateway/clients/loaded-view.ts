/** The rows of a channel's copy that `sharedState.filter` shows to one subscription. */
import { GossipError } from '../../base/errors.js';
import type { Row } from './loaded-rows.js';
import type { LoadedState } from './loaded-state.js';
import type { LoadedStates } from './loaded-states.js';
import type { StateLoader } from './options.js';
import type { Round } from './state-pieces.js';
import { LIST_DELIVERIES, type StateReader, type StateView } from './state-view.js';
import type { ClientSubscriber, SubscriberSession } from './subscriber.js';

export class LoadedView implements StateView {
  readonly #copy: LoadedState;
  readonly #filter: StateLoader['filter'];
  #caughtUp: Promise<void> | undefined;
  /** One bit for the slot of each row that it has listed or reported, if there is a filter. Absent until the first list. */
  #shown: number[] | undefined;

  constructor(
    private readonly session: SubscriberSession,
    private readonly subscriber: ClientSubscriber,
    private readonly reader: StateReader,
    copies: LoadedStates,
  ) {
    this.#filter = copies.loader.filter;
    this.#copy = copies.follow(subscriber.channel, session.account, reader.signal, {
      changed: (key, row, old) => this.#changed(key, row, old),
      report: () => this.#report(),
      end: (error) => subscriber.interrupt(error),
    });
  }

  get isCurrent(): boolean {
    return this.#copy.isCurrent;
  }

  /** The copy may have missed a refresh, so this needs a load that begins after the join. */
  catchUp(): Promise<void> {
    const wait = async () => {
      if (this.#copy.problem) this.#report();
      let hasLoaded = this.#copy.isLive || (await this.#copy.refresh());
      while (!hasLoaded && !this.reader.signal.aborted) hasLoaded = await this.#copy.next();
    };
    this.#caughtUp ??= wait();
    return this.#caughtUp;
  }

  list(): Round {
    const { rows } = this.#copy;
    this.session.account.spend(rows.all.size * LIST_DELIVERIES);
    this.#shown = [];
    this.#report();
    if (!this.#filter) return { entries: rows.entries, isWhole: true, sharedAs: this.subscriber.channel };
    const entries: [string, unknown][] = [];
    for (const [key, row] of rows.all) {
      if (!row.sent || !this.#passes(key, row)) continue;
      this.#mark(row.slot, true);
      entries.push([key, row.sent]);
    }
    return { entries, isWhole: true };
  }

  gap(): void {
    void this.#copy.refresh();
  }

  readmitted(): void {
    if (!this.#filter) return;
    const { all } = this.#copy.rows;
    this.session.account.spend(all.size * LIST_DELIVERIES);
    for (const [key, row] of all) this.#changed(key, row, row);
    this.#report();
  }

  /** A browser is told only of invalid rows that it would see. */
  #report(): void {
    const { problem, rows } = this.#copy;
    const lacksRow = !problem && rows.invalid.entries().some(([key, row]) => this.#passes(key, row));
    const message = 'the shared state lacks a row that is invalid; see the log of the gateway';
    this.reader.report(lacksRow ? new GossipError('ERR_INVALID_DATA', message) : problem);
  }

  #changed(key: string, row: Row | undefined, old: Row | undefined): void {
    if (!this.#shown) return;
    const sent = row?.sent && this.#passes(key, row) ? row.sent : undefined;
    const wasShown = this.#filter ? this.#mark(((row ?? old) as Row).slot, !!sent) : !!old?.sent;
    if (sent !== (wasShown ? old?.sent : undefined)) this.reader.changed(key, sent, !wasShown);
  }

  /** An exception hides the row. */
  #passes(key: string, row: Row): boolean {
    if (!this.#filter) return true;
    try {
      const result: unknown = this.#filter(this.session.from, row.value, key);
      if (!result || result === true) return !!result;
      Promise.resolve(result).catch(() => {});
      throw new TypeError('it must be synchronous, and return true or false');
    } catch (error) {
      this.session.clients.shell.failed(error, 'sharedState.filter');
      return false;
    }
  }

  /** @returns the earlier value. */
  #mark(slot: number, isShown: boolean): boolean {
    const words = this.#shown as number[];
    // 30 bits are a small integer in every engine.
    const [at, bit] = [Math.floor(slot / 30), 1 << (slot % 30)];
    while (words.length <= at) words.push(0);
    const word = words[at] as number;
    words[at] = isShown ? word | bit : word & ~bit;
    return (word & bit) !== 0;
  }
}
