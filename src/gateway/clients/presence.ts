/** Passes the presence states of browsers through the gateway's options `presence` and `onPresence`. */
import { errorMessage, GossipError } from '../../base/errors.js';
import { isThenable } from '../../base/now-or-later.js';
import { applySchema } from '../../messages/message.js';
import { RequestError } from '../../messages/request-error.js';
import { PRESENCE_BYTES_MAX } from '../../subscriptions/port.js';
import { decodeValue } from '../../wire/env.js';
import type { Clients } from './clients.js';
import type { Caller, PresenceEvent } from './options.js';

const PRIVATE_PROBLEM = 'invalid presence state; see the log of the gateway';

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
    return (error as Error).cause === undefined ? problem : PRIVATE_PROBLEM;
  }
}

/**
 * Replaces a valid state by its schema's output, and shows that to `onPresence`. Counts and logs a rejection.
 * @returns the state that subscribers get, or the error for the browser.
 */
export function reviewPresence(
  clients: Clients,
  { from, account }: Caller,
  channel: string,
  state: Uint8Array,
): Uint8Array | GossipError {
  const { onPresence, presence, port } = clients.options;
  if (!onPresence && !presence) return state;
  const { shell, mistakes } = clients;
  let shown = state;
  /** The first failure of `replace`. No later call repairs it. */
  let failure: unknown;
  let hasEnded = false;
  const replace = (value: unknown) => {
    if (hasEnded) return mistakes.presenceReplacedLate();
    try {
      shown = encodeState(clients, value);
      const output = readState(clients, shown);
      if (presence) shown = encodeState(clients, output);
    } catch (error) {
      failure ??= error;
      throw error;
    }
  };
  try {
    const event: PresenceEvent = { channel, state: readState(clients, state), from, replace };
    Object.defineProperty(event, 'replace', { enumerable: false });
    if (presence) shown = encodeState(clients, event.state);
    const call = () => requireSynchronous(onPresence?.(event), 'onPresence');
    const result = onPresence && shell.options.tracer.run('gateway', 'onPresence', call, { user: from.user });
    if (failure) throw failure;
    if (result instanceof Error) throw result;
    if (result === false) {
      shell.count('leafNotAllowed');
      return new GossipError('ERR_INVALID_DATA', "the gateway's onPresence refused the state");
    }
  } catch (error) {
    // The reason for a failed replacement may quote the server's data.
    const isForSender = !failure && error instanceof RequestError;
    const problem = isForSender ? `invalid presence state: ${error.message}` : PRIVATE_PROBLEM;
    if (isForSender) shell.drop('messagesInvalid', `client ${from.id}: ${problem}`);
    else shell.failed(failure ?? error, onPresence ? 'onPresence' : 'schema of presence', 0, 'messagesInvalid');
    return new GossipError('ERR_INVALID_DATA', problem);
  } finally {
    hasEnded = true;
  }
  account.grew(state.length, shown.length, port?.subscribers(channel) ?? 0);
  return shown;
}

/** @throws GossipError if it is too large or cannot be encoded. */
function encodeState(clients: Clients, value: unknown): Uint8Array {
  const state = clients.shell.encode(value);
  if (state.length > PRESENCE_BYTES_MAX) {
    const message = `a presence state of ${state.length} bytes exceeds the limit of ${PRESENCE_BYTES_MAX}`;
    throw new GossipError('ERR_TOO_LARGE', message);
  }
  return state;
}

/** @returns the schema's output. @throws GossipError */
function readState({ options, shell }: Clients, state: Uint8Array): unknown {
  const decoded = decodeValue(state, shell.options);
  return options.presence ? requireSynchronous(applySchema(options.presence, decoded), 'presence') : decoded;
}

/** @throws GossipError `ERR_OPTION` for a promise. */
function requireSynchronous(result: unknown, option: string): unknown {
  if (!isThenable(result)) return result;
  Promise.resolve(result).catch(() => {});
  throw new GossipError('ERR_OPTION', `the gateway's option ${option} must be synchronous, but returned a promise`);
}
