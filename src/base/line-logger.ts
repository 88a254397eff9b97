/** A logger for terminals, used by `startCluster` and the CLI. */
import { shorten } from './errors.js';
import type { Logger } from './logger.js';

/** The characters that break a line, control a terminal or reverse the direction of text. */
const CONTROLS = /[\p{Cc}\p{Zl}\p{Zp}\u202a-\u202e\u2066-\u2069]/gu;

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
  return text.replace(CONTROLS, '\ufffd');
}

/** Shortens a text for a log, and writes its control characters as escapes, such as `\n` and `\u001b`. */
export function logText(text: string, lengthMax?: number): string {
  const escaped = (one: string) => (one === '\n' ? '\\n' : `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);
  return shorten(shorten(text, lengthMax).replace(CONTROLS, escaped), lengthMax);
}
