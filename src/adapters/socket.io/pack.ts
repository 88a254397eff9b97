/**
 * Serializes values as Socket.IO does for its clients: as JSON, with binary data beside it. A value
 * therefore reaches a client in the same form from every server, whatever the cluster's codec.
 */

/** The keys that lead from the root of a value to one part. */
type Path = (string | number)[];

/** The JSON, followed by each binary part and its place. The JSON codec delivers bytes as base64. */
export type Packed = [json: string, ...parts: [Path, Uint8Array | string][]];

/** How the JSON of a message for some rooms starts. */
const ROOMS = '{"onlyFor":';
/** Ends the list of rooms. A name cannot contain it, because its quotes are escaped. */
const ROOMS_END = '],"type":';

export function pack(value: unknown): Packed {
  const parts: [Path, Uint8Array][] = [];
  const json = JSON.stringify(withoutBinary(value, [], parts));
  return [json, ...parts];
}

/** Puts the rooms in front of a message, for {@link roomsOf}. */
export function forRooms<Message extends { type: number }>(rooms: readonly unknown[], message: Message): Message {
  const hasNames = rooms.length > 0 && rooms.every((room) => typeof room === 'string');
  return hasNames ? Object.assign({ onlyFor: rooms, type: message.type }, message) : message;
}

/** Reads the rooms of a message without parsing the rest. @returns `undefined` if it may concern any server. */
export function roomsOf([json]: Packed): string[] | undefined {
  return json.startsWith(ROOMS) ? JSON.parse(json.slice(ROOMS.length, json.indexOf(ROOMS_END) + 1)) : undefined;
}

/**
 * Moves binary data to `parts`. Copies only the objects that contain some.
 * @param isConverted - the value is a result of `toJSON()`, which JSON does not convert again.
 */
function withoutBinary(value: unknown, path: Path, parts: [Path, Uint8Array][], isConverted = false): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) {
    const bytes = ArrayBuffer.isView(value)
      ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
      : new Uint8Array(value);
    parts.push([[...path], bytes.slice()]);
    return null;
  }
  const source = value as Record<string, unknown>;
  const { toJSON } = source;
  if (typeof toJSON === 'function' && !isConverted) {
    const converted = toJSON.call(value);
    const replaced = withoutBinary(converted, path, parts, true);
    return Object.is(replaced, converted) ? value : { toJSON: () => replaced };
  }
  let copy: Record<string, unknown> | undefined;
  for (const key of Object.keys(source)) {
    const child = source[key];
    if (typeof child !== 'object') continue;
    path.push(key);
    const replaced = withoutBinary(child, path, parts);
    path.pop();
    if (replaced === child) continue;
    copy ??= (Array.isArray(value) ? [...value] : { ...source }) as Record<string, unknown>;
    copy[key] = replaced;
  }
  return copy ?? value;
}

/** Reverses {@link pack}. Binary data becomes a `Buffer`. The root must be an object or an array. */
export function unpack<T>([json, ...parts]: Packed): T {
  const root = JSON.parse(json);
  for (const [path, bytes] of parts) {
    let parent = root;
    for (const [at, key] of path.entries()) {
      if (!Object.hasOwn(parent, key)) throw new Error('the path of a binary part is invalid');
      if (at < path.length - 1) parent = parent[key];
      else parent[key] = typeof bytes === 'string' ? Buffer.from(bytes, 'base64') : Buffer.from(bytes);
    }
  }
  return root;
}

export function packedBytes([json, ...parts]: Packed): number {
  return parts.reduce((sum, [, bytes]) => sum + bytes.length, 2 * json.length);
}
