/** Copies an application's error for its logger. Other properties, such as a request's headers, can hold secrets. */
import { errorStack, shorten } from './errors.js';

/**
 * Makes an `Error` with only the name, code, shortened message, stack and causes of anything that was thrown. Never
 * throws itself.
 * @param causesMax - also ends a cycle of causes.
 */
export function copyError(error: unknown, causesMax = 3): Error {
  const copy: Error & { code?: unknown } = new Error();
  // The stack of this function would make an error tracker group all thrown strings as one.
  copy.stack = undefined;
  try {
    const { name, code, message, status, cause, errors } = Object(error);
    const text = String(message ?? code ?? status ?? error);
    copy.message = shorten(text);
    // The stack repeats the message, which may quote a large payload. If the message was changed, it has the old one.
    copy.stack = errorStack(error)
      ?.replace(text, () => shorten(text, 200))
      .replace(/^.*?(?=\n {4}at )/s, (head) => shorten(head));
    if (typeof name === 'string') copy.name = shorten(name);
    if (typeof code === 'string') copy.code = shorten(code);
    else if (typeof code === 'number') copy.code = code;
    const next = cause ?? errors?.[0];
    if (next && causesMax > 0) copy.cause = copyError(next, causesMax - 1);
  } catch {
    // A getter has thrown. The copy keeps what was read before.
  }
  return copy;
}
