/**
 * Checks commands before they enter the log. A command must look the same at all voters, whatever the codec, and must
 * fit into a message. Otherwise the machines would differ, or the followers would wait for it for ever.
 */
import { normalizeValue } from '../../base/normalize.js';
import type { Entry } from './log.js';

/** A frame of the default 4 MiB holds `COMMANDS_SURE` commands of this size. */
const COMMAND_BYTES_MAX = 32 * 1024;
const COMMANDS_SURE = 64;

/** The size of an entry without its command. Sets of voters are few. Source: JSON's, rounded up. */
const ENTRY_BYTES = 100;

/** Levels of nesting. Source: half of what codecs accept; a message has some levels around a command. */
const DEPTH_MAX = 32;
const ENCODER = new TextEncoder();

/** A checked copy of a command, or why it is refused. */
export function readCommand(given: unknown): { command: unknown } | { refused: 'too-large' | 'not-carried' } {
  try {
    const command = normalizeValue(given, { depthMax: DEPTH_MAX });
    return bytesAtMost(command) > COMMAND_BYTES_MAX ? { refused: 'too-large' } : { command };
  } catch {
    return { refused: 'not-carried' };
  }
}

/** The first of these entries, as many as fit into one message with every codec. */
export function fitting(entries: Entry[]): Entry[] {
  if (entries.length <= COMMANDS_SURE) return entries;
  let bytes = 0;
  const end = entries.findIndex((entry) => {
    bytes += ENTRY_BYTES + (entry.type === 'command' ? bytesAtMost(entry.command) : 0);
    return bytes > COMMANDS_SURE * COMMAND_BYTES_MAX;
  });
  return end < 0 ? entries : entries.slice(0, Math.max(end, COMMANDS_SURE));
}

/** An upper bound for the encoded size of a value, without encoding it. */
export function bytesAtMost(value: unknown): number {
  if (typeof value === 'string') return bytesOf(value);
  if (value instanceof Uint8Array) return 5 + Math.ceil(value.length / 3) * 4;
  if (typeof value !== 'object' || value === null || value instanceof Date) return 32;
  let bytes = 5;
  for (const [key, item] of Object.entries(value)) {
    bytes += bytesOf(key) + bytesAtMost(item);
    if (bytes > COMMAND_BYTES_MAX) break;
  }
  return bytes;
}

/** The size in JSON, which is the largest. */
function bytesOf(text: string): number {
  return text.length > COMMAND_BYTES_MAX ? text.length : 5 + ENCODER.encode(JSON.stringify(text)).length;
}
