/**
 * Logging. By default nothing is logged. `console` and pino work as they are: every method takes a
 * message and optional fields, and `trace`, `with` and `withGroup` are optional. Pino is detected
 * by its `bindings` method, and gets the fields as the first argument.
 */

import { hideUrlSecrets } from './errors.js';

/** Logs one message with optional structured fields. */
export type LogMethod = (message: string, fields?: Record<string, unknown>) => void;

/** The log levels, from the most verbose. */
export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error';

/** Lets `logger: pino()` compile, whose types give every unknown method the return type `void`. */
type Nothing = ReturnType<LogMethod>;

/**
 * The interface of the `logger` option.
 *
 * `with` returns a logger that adds fields to each line. `withGroup` returns one that prefixes each
 * line with a name. Both are optional: a logger without them, such as `console`, receives the
 * fields and prefixes with each call.
 */
export interface Logger {
  trace?: LogMethod;
  debug: LogMethod;
  info: LogMethod;
  warn: LogMethod;
  error: LogMethod;
  with?(fields: Record<string, unknown>): Logger | Nothing;
  withGroup?(name: string): Logger | Nothing;
}

/** These options, with a `logger` that may leave out any level. */
export type WithPartialLogger<Options> = {
  [Name in keyof Options]: Name extends 'logger' ? Partial<Logger> | undefined : Options[Name];
};

/** A logger with all optional methods filled in, as transports receive it. */
export interface ResolvedLogger extends Required<Logger> {
  with(fields: Record<string, unknown>): ResolvedLogger;
  withGroup(name: string): ResolvedLogger;
}

/** Fills in what an application's logger leaves out; without one, nothing is logged. */
export function resolveLogger(
  logger: Partial<Logger> = {},
  group = '',
  fields: Record<string, unknown> = {},
): ResolvedLogger {
  const prefix = group && `${group}: `;
  const at =
    (level: LogLevel): LogMethod =>
    (message, own) => {
      const all = { ...fields, ...own };
      for (const [name, value] of Object.entries(all)) {
        // In a browser's stack, line numbers follow the query of a script.
        if (typeof value === 'string' && name !== 'stack') all[name] = hideUrlSecrets(value);
      }
      const line = prefix + hideUrlSecrets(message);
      const empty = Object.keys(all).length === 0;
      const method = logger[level] as ((...line: unknown[]) => void) | undefined;
      quietly(() => method?.apply(logger, empty ? [line] : 'bindings' in logger ? [all, line] : [line, all]));
    };
  /** Uses the child logger that the application's logger returns, or else adds the prefix and fields to each line. */
  const child = (own: Logger | Nothing | undefined, ...inLine: [string, Record<string, unknown>]) =>
    own ? resolveLogger(own, group, fields) : resolveLogger(logger, ...inLine);
  return {
    trace: at('trace'),
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    with: (more) =>
      child(
        quietly(() => logger.with?.(more)),
        group,
        { ...fields, ...more },
      ),
    withGroup: (name) =>
      child(
        quietly(() => logger.withGroup?.(name)),
        group ? `${group}.${name}` : name,
        fields,
      ),
  };
}

/** Calls the application's logger, and ignores its exceptions and rejections. */
function quietly<T>(call: () => T): T | undefined {
  try {
    const result = call();
    if (result instanceof Promise) result.catch(() => {});
    return result;
  } catch {
    return undefined;
  }
}
