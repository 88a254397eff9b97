/** Calls the application's `accepts` and `eligible`. A function that throws allows nothing. */
import { isAllowed, isYes } from '../../base/read-options.js';
import type { Member } from '../../index.js';
import type { QuorumHost } from './host.js';
import type { AcceptsEach, QuorumOptions } from './options.js';
import type { LeaderRequest } from './requests.js';

export class Access {
  /** The latest result of `eligible`, and whether that function is running. */
  #eligible = true;
  #isRequested = false;

  constructor(
    private readonly host: QuorumHost,
    private readonly options: Pick<QuorumOptions<unknown, unknown, unknown, unknown>, 'accepts' | 'eligible'>,
  ) {}

  eligible(): boolean {
    // The function may call `isLeader()`, which calls this again.
    if (this.#isRequested) return this.#eligible;
    this.#isRequested = true;
    try {
      const { eligible } = this.options;
      this.#eligible = !eligible || isYes(eligible());
    } catch (error) {
      this.host.handlerFailed('option eligible', error);
      this.#eligible = false;
    }
    this.#isRequested = false;
    return this.#eligible;
  }

  /** Whether another member may propose this command or run this query. */
  accepts({ do: what, value }: LeaderRequest, from: Member): boolean {
    const { accepts = {} } = this.options;
    // A single function is meant for commands, so it does not restrict the queries of full members.
    const { command, question }: AcceptsEach<unknown, unknown> =
      typeof accepts === 'function' ? { command: accepts, question: from.via ? accepts : undefined } : accepts;
    const check = what === 'propose' ? command : question;
    try {
      if (!check || isAllowed(check(value, from))) return true;
      this.host.count(what === 'propose' ? 'commandsUnwelcome' : 'questionsUnwelcome');
    } catch (error) {
      this.host.handlerFailed('option accepts', error);
    }
    return false;
  }
}
