/**
 * The interface for programs: events as JSON lines out, commands as JSON lines in. Every command gets exactly one
 * response, with the command's `ref`. Responses come in the order in which commands finish.
 */

import type { Readable, Writable } from 'node:stream';
import { errorMessage, toGossipError } from '../base/errors.js';
import { createLineLogger } from '../base/line-logger.js';
import { checkKnown } from '../base/read-options.js';
import { type Cluster, defineMessage, defineRequest, GossipError, type Member } from '../index.js';
import { bad } from './args.js';
import { errorOutput, type Front, onMemberChange } from './front.js';
import { type InputLine, LINE_BYTES_MAX, readLines } from './input-lines.js';
import { BACKLOG_BYTES_MAX, Output } from './output.js';
import { fromJson, jsonText, parsedBytes, parseJson, toJson } from './values.js';

interface Stdio {
  input: Readable;
  output: Writable;
  errors: Writable;
}

type Event = Record<string, unknown>;
type Command = Readonly<Record<string, unknown>>;

/** The keys of each command, beside `cmd` and `ref`. */
const KEYS = {
  broadcast: ['type', 'data', 'tag', 'reliable'],
  send: ['to', 'type', 'data', 'reliable'],
  request: ['to', 'type', 'data', 'timeoutMs'],
  meta: ['set', 'delete'],
  members: [],
  stats: [],
  join: ['addresses'],
  leave: [],
} as const satisfies Record<string, readonly string[]>;

/** The longest delay that a timer can have. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/**
 * When output is read too slowly, messages are dropped first. At these larger backlogs membership
 * events are dropped, then no more commands are read, and last an error replaces each response.
 */
const EVENT_BACKLOG_MAX = 1.25 * BACKLOG_BYTES_MAX;
const COMMAND_BACKLOG_MAX = 1.5 * BACKLOG_BYTES_MAX;
const RESPONSE_BACKLOG_MAX = 2 * BACKLOG_BYTES_MAX;
/** No more commands are read while the unanswered ones take this much memory. */
const PENDING_BYTES_MAX = 12 * 1024 * 1024;
/** The memory of an unanswered command beside its data: about 6,000 small ones may be in flight. */
const COMMAND_BYTES = 2048;
/** A line that would take more memory when parsed is refused. */
const PARSED_BYTES_MAX = 64 * 1024 * 1024;

/** Makes the interface on three streams. */
export function createJsonFront(streams: Stdio): Front {
  const output = new Output(streams.output, (count) => lineOf({ event: 'dropped', count }));
  const errors = errorOutput(streams.errors);
  const pending = new Set<Promise<void>>();
  let pendingBytes = 0;
  let onResponse = () => {};
  /** Writes a line that is never dropped. */
  const emit = (event: Event, ref?: string) => output.write(() => lineOf(event, ref), Number.POSITIVE_INFINITY);

  const serve = async (line: InputLine, bytes: number, cluster: Cluster, stop: () => void) => {
    let ref: string | undefined;
    try {
      if (line.isTooLong || bytes > PARSED_BYTES_MAX) {
        ref = refAtEdge(line.text);
        const why = line.isTooLong ? `is longer than ${LINE_BYTES_MAX} bytes` : 'contains too many values';
        throw new GossipError('ERR_TOO_LARGE', `the line ${why} and was skipped; split the data into several commands`);
      }
      const command = parseLine(line.text);
      ref = refOf(line.text, command);
      if (!line.isUnicode) throw bad('the line is not UTF-8, so some characters were lost; write it as UTF-8');
      const response = await run(command, cluster, stop, output.dropped);
      if (response.event === 'response' && output.backlog >= RESPONSE_BACKLOG_MAX) {
        throw new GossipError('ERR_OVERLOADED', 'the response was dropped because standard output is read too slowly');
      }
      emit(response, ref);
    } catch (error) {
      // Any other error comes from reading the command.
      const { code, message } = toGossipError(error, 'ERR_OPTION');
      emit({ event: 'error', code, message }, ref);
    }
  };

  const serveAll = async (cluster: Cluster, stop: () => void) => {
    for await (const line of readLines(streams.input)) {
      if (!line.isTooLong && line.text.trim() === '') continue;
      const bytes = COMMAND_BYTES + parsedBytes(line.text);
      pendingBytes += bytes;
      const served = serve(line, bytes, cluster, stop).then(() => {
        pending.delete(served);
        pendingBytes -= bytes;
        onResponse();
      });
      pending.add(served);
      while (pendingBytes >= PENDING_BYTES_MAX) {
        await new Promise<void>((resolve) => {
          onResponse = resolve;
        });
      }
      while (output.backlog >= COMMAND_BACKLOG_MAX) await output.progress();
    }
  };

  const logger = createLineLogger((line) => errors.write(() => `${line}\n`));
  return {
    logger,
    attach(cluster, stop, gateway, joined) {
      emit({ event: 'started', id: cluster.id, address: cluster.address, ...(gateway && { gateway }) });
      onMemberChange(cluster, ({ id, address, state, tags, protocol }, previous) =>
        output.write(
          () => lineOf({ event: 'member', id, address, state, previous, tags, protocol }),
          EVENT_BACKLOG_MAX,
        ),
      );
      cluster.on('metadata', ({ member: { id, metadata } }) => {
        if (id === cluster.id) return;
        output.write(() => lineOf({ event: 'metadata', id, metadata: toJson(metadata) }), EVENT_BACKLOG_MAX);
      });
      // Commands that came together with `leave` are started before the member leaves.
      const serveInput = () => serveAll(cluster, () => void setImmediate(stop));
      (joined ? joined.then(serveInput) : serveInput())
        .catch((error) => logger.error(`cannot read standard input: ${errorMessage(error)}`))
        .then(stop);
      // The reader has gone, so the member leaves.
      void output.broken.then(stop);
    },
    message({ type, name, from, data, tag }) {
      output.write(() =>
        lineOf({
          event: 'message',
          type: name ?? type,
          from: from.id,
          data: toJson(data ?? null),
          ...(tag !== '' && { tag }),
        }),
      );
    },
    joinFailed({ code, message }) {
      emit({ event: 'error', code, message });
    },
    async stopped() {
      await Promise.all(pending);
      emit({ event: 'stopped' });
      await output.flushed();
    },
  };
}

/** @param ref - as JSON text. */
function lineOf(event: Event, ref?: string): string {
  const text = jsonText(event);
  return `${ref === undefined ? text : `${text.slice(0, -1)},"ref":${ref}}`}\n`;
}

/** @param dropped - the lines of output that were dropped so far. */
async function run(command: Command, cluster: Cluster, stop: () => void, dropped: number): Promise<Event> {
  const { cmd } = command;
  checkKeys(command);
  switch (cmd) {
    case 'broadcast': {
      const tag = optional(command, 'tag', 'string');
      const reliable = optional(command, 'reliable', 'boolean') ?? false;
      const message = defineMessage(typeOf(command));
      await cluster.broadcast(message, fromJson(command.data), { reliable, ...(tag !== undefined && { tag }) });
      return { event: 'ok' };
    }
    case 'send': {
      const reliable = optional(command, 'reliable', 'boolean');
      await cluster.send(idOf(command), defineMessage(typeOf(command)), fromJson(command.data), { reliable });
      return { event: 'ok' };
    }
    case 'request': {
      const to = idOf(command);
      const timeoutMs = optional(command, 'timeoutMs', 'number');
      if (timeoutMs !== undefined && !(timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX)) {
        throw bad(`timeoutMs must be greater than 0 and at most ${TIMEOUT_MS_MAX}`);
      }
      const request = defineRequest(typeOf(command));
      const options = timeoutMs === undefined ? {} : { timeoutMs };
      const data = await cluster.request(to, request, fromJson(command.data), options);
      return { event: 'response', from: to, data: toJson(data ?? null) };
    }
    case 'meta': {
      const set = fromJson(command.set ?? {});
      const remove = command.delete ?? [];
      if (
        typeof set !== 'object' ||
        set === null ||
        Array.isArray(set) ||
        ArrayBuffer.isView(set) ||
        set instanceof Date
      ) {
        throw bad('set must be an object');
      }
      if (!isStrings(remove)) throw bad('delete must be an array of keys');
      // One call, so that others see one change. A key that is `undefined` is deleted.
      cluster.setMetadata({
        ...(set as Record<string, unknown>),
        ...Object.fromEntries(remove.map((key) => [key, undefined])),
      });
      return { event: 'ok' };
    }
    case 'members':
      return { event: 'members', members: cluster.members().map(memberLine) };
    case 'stats': {
      const stats = cluster.stats();
      return { event: 'stats', stats: { ...stats, eventsDropped: (stats.eventsDropped ?? 0) + dropped } };
    }
    case 'join': {
      const { addresses } = command;
      if (!isStrings(addresses)) throw bad('addresses must be an array of strings');
      await cluster.join(addresses);
      return { event: 'ok' };
    }
    case 'leave':
      stop();
      return { event: 'ok' };
    default:
      throw bad(
        `unknown command ${JSON.stringify(cmd)}; the commands are broadcast, send, request, meta, members, stats, join, leave`,
      );
  }
}

function memberLine({ id, address, state, tags, metadata, protocol }: Member): Record<string, unknown> {
  return { id, address, state, tags, metadata: toJson(metadata), protocol };
}

function parseLine(line: string): Command {
  let value: unknown;
  try {
    value = parseJson(line);
  } catch (error) {
    throw bad(`invalid JSON: ${errorMessage(error)}`);
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw bad('a command must be a JSON object');
  return value as Command;
}

/** The `ref` of a command as JSON text with all of its digits. A time in nanoseconds is too long for a number. */
function refOf(line: string, { ref }: Command): string | undefined {
  const digits = /"ref"\s*:\s*(-?\d{16,})\s*[,}]/.exec(line)?.[1];
  return digits ?? JSON.stringify(ref);
}

/** The `ref` of a line that is not parsed, if it stands before or after the large value. */
function refAtEdge(line: string): string | undefined {
  const EDGE = 1024;
  const simple = String.raw`\s*(?:"(?:[^"\\]|\\.)*"|[\w.+-]+)\s*`;
  const pair = `${simple}:${simple}`;
  const [, ref] =
    new RegExp(String.raw`^\s*\{(?:${pair},)*\s*"ref"\s*:(${simple}),`).exec(line.slice(0, EDGE)) ??
    new RegExp(String.raw`,\s*"ref"\s*:(${simple})(?:,${pair})*\}\s*$`).exec(line.slice(-EDGE)) ??
    [];
  try {
    JSON.parse(ref ?? '');
    return ref?.trim();
  } catch {
    return undefined;
  }
}

/** A misspelt key would otherwise be ignored. */
function checkKeys(command: Command): void {
  const { cmd } = command;
  if (typeof cmd !== 'string' || !Object.hasOwn(KEYS, cmd)) return;
  const known = Object.fromEntries(['cmd', 'ref', ...KEYS[cmd as keyof typeof KEYS]].map((key) => [key, 1]));
  for (const [key, value] of Object.entries(command)) {
    if (value !== null) checkKnown(`${key} of ${cmd}`, key, known);
  }
}

interface Kinds {
  string: string;
  number: number;
  boolean: boolean;
}

function optional<K extends keyof Kinds>(command: Command, key: string, kind: K): Kinds[K] | undefined {
  const value = command[key];
  if (value === undefined || value === null) return undefined;
  if (typeof value !== kind) throw bad(`${key} must be a ${kind}`);
  return value as Kinds[K];
}

function typeOf({ cmd, type }: Command): number | string {
  if (type == null) throw bad(`${String(cmd)} requires "type"`);
  if (typeof type !== 'number' && typeof type !== 'string') throw bad('type must be a number or a name');
  return type;
}

function idOf(command: Command): string {
  const to = optional(command, 'to', 'string');
  if (to === undefined) throw bad(`${String(command.cmd)} requires "to", a member id`);
  return to.toLowerCase();
}

function isStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}
