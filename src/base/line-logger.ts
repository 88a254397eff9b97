/** A logger for terminals, used by `startCluster` and the CLI. */
import type { Logger } from './logger.js';

/** Creates a logger that writes each warning and error as one line, and ignores the other levels. */
export function createLineLogger(write: (line: string) => void): Logger {
  const line = (level: string) => (message: string, fields?: Record<string, unknown>) =>
    write(printable(`${level}: ${message}${fields ? ` ${fieldsText(fields)}` : ''}`.replaceAll('\n', ' ')));
  return { debug: () => {}, info: () => {}, warn: line('warn'), error: line('error') };
}

/** Leaves out `err`, which repeats the fields `error` and `stack`. */
function fieldsText({ err: _, ...fields }: Record<string, unknown>): string {
  try {
    return JSON.stringify(fields, (_, value: unknown) => (typeof value === 'bigint' ? String(value) : value));
  } catch {
    return '';
  }
}

/** Replaces control characters, so that text from the network cannot control the terminal. */
export function printable(text: string): string {
  return text.replace(/[\p{Cc}\p{Zl}\p{Zp}\u202a-\u202e\u2066-\u2069]/gu, '\ufffd');
}
