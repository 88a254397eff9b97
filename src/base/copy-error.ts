/** Copies an application's error for its logger. Other properties, such as a request's headers, can hold secrets. */
import { errorStack, hideUrlSecrets, shorten } from './errors.js';
import { logText } from './line-logger.js';

/** A line break before a stack frame of V8, or of Firefox and Safari, whose stacks have no message. */
const BEFORE_V8_FRAME = /\n(?= {4}at )/;
const BEFORE_OTHER_FRAME = /\n(?=[^\n@]*@|$)/;

/**
 * Makes an `Error` with only the name, code, shortened message, stack and causes of anything that was thrown. Never
 * throws itself. Its texts are escaped, because `console` prints those of an `Error` as they are. URLs lose their
 * secrets, except in stack frames.
 * @param causesMax - also ends a cycle of causes.
 */
export function copyError(error: unknown, causesMax = 3): Error {
  const copy: Error & { code?: unknown } = new Error();
  // The stack of this function would make an error tracker group all thrown strings as one.
  copy.stack = undefined;
  try {
    const { name, code, message, status, cause, errors } = Object(error);
    const text = String(message ?? code ?? status ?? error);
    copy.message = logText(hideUrlSecrets(text));
    // The stack repeats the message, which may quote a large payload. If the message was changed, it has the old one.
    const stack = errorStack(error)
      ?.replace(text, () => logText(hideUrlSecrets(text), 200))
      .replace(/^.*?(?=\n {4}at )/s, (head) => shorten(hideUrlSecrets(head)));
    const lines = stack?.split(BEFORE_V8_FRAME.test(stack) ? BEFORE_V8_FRAME : BEFORE_OTHER_FRAME);
    copy.stack = lines?.map((line) => logText(line)).join('\n');
    if (typeof name === 'string') copy.name = logText(name);
    if (typeof code === 'string') copy.code = logText(code);
    else if (typeof code === 'number') copy.code = code;
    const next = cause ?? errors?.[0];
    if (next && causesMax > 0) copy.cause = copyError(next, causesMax - 1);
  } catch {
    // A getter has thrown. The copy keeps what was read before.
  }
  return copy;
}
