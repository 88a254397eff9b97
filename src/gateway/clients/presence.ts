/** Validates the presence states of browsers with the gateway's option `presence`. */
import { errorMessage } from '../../base/errors.js';
import { applySchema } from '../../messages/message.js';
import type { Clients } from './clients.js';

/** Counts and logs a state that is invalid. @returns the reason for the browser, or `undefined` if it is valid. */
export function presenceProblem({ options, shell }: Clients, id: string, state: unknown): string | undefined {
  if (!options.presence) return undefined;
  try {
    const result = applySchema(options.presence, state);
    if (!(result instanceof Promise)) return undefined;
    // Waiting would reorder the updates, and let a browser start any number of checks.
    result.catch(() => {});
    const problem = "the gateway's option presence must be a synchronous schema";
    shell.failed(problem, 'schema of presence', 0, 'messagesInvalid');
    return problem;
  } catch (error) {
    shell.invalid('messagesInvalid', 'presence', error, `client ${id}: invalid presence state`);
    const problem = `invalid presence state: ${errorMessage(error)}`;
    // An exception of the schema (`cause`) stays private.
    return (error as Error).cause === undefined ? problem : 'invalid presence state; see the log of the gateway';
  }
}
