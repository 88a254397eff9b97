/** What the adapters share: stored names, the order of calls, and errors without the password. */
import { createHash } from 'node:crypto';
import { errorMessage, GossipError } from '../base/errors.js';

/**
 * The form of a name in a row or a key. It is a stored format. Short lower-case names stay as they are. Others
 * get a hash, because of file systems that ignore case, the size limit of an index, and NUL, which Postgres refuses.
 */
export function storedName(name: string): string {
  if (/^[a-z0-9_./-]{0,64}$/.test(name) && !name.endsWith('.')) return name;
  const hash = createHash('sha256').update(name, 'utf16le').digest('hex').slice(0, 32);
  return `${name.slice(0, 31).replace(/[^\w.-]/g, '_')}~${hash}`;
}

/** Returns a function that starts each task when the one before it has ended. */
export function oneAtATime(): <T>(task: () => Promise<T>) => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  return (task) => {
    const result = last.then(task);
    last = result.catch(() => {});
    return result;
  };
}

/** The `code` of a driver's or the system's error, or an empty string. */
export const codeOf = (error: unknown): string => String((error as { code?: unknown } | undefined)?.code ?? '');

/** A pattern for an error's code and message, and the fix for that mistake. */
export type Fix = readonly [pattern: RegExp, fix: string];

export const PASSWORD_FIX = 'Check the user and password in the URL, and write % in a password as %25';

const CERTIFICATE: Fix = [
  /certificate|altname|UnknownIssuer/i,
  'Add sslrootcert=FILE with the CA to the URL, or use sslmode=no-verify without it, which skips verification',
];

/** Converts a driver's error. The result has no `cause`, because drivers attach the arguments of a failed login. */
export function driverError(error: unknown, password: string, fixes: readonly Fix[]): GossipError {
  if (error instanceof GossipError) return error;
  // The error for a name with several addresses has only a code. Redis repeats the arguments of an unknown command.
  // It also names the script, so one cause would have several texts, and each change of text is logged.
  const text = (errorMessage(error) || codeOf(error)).replace(/, with args beginning.*|\.? script: .*|\.?\s*$/s, '');
  const fix = [...fixes, CERTIFICATE].find(([pattern]) => pattern.test(`${codeOf(error)} ${text}`))?.[1];
  // A shorter password would match parts of ordinary words.
  const safe = password.length < 6 ? text : text.replaceAll(password, '***');
  return new GossipError('ERR_UNREACHABLE', fix ? `${safe}. ${fix}` : safe, { temporary: !fix });
}
