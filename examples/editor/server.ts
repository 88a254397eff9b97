/** The editor's server. It keeps no document in memory, so any replica can serve any browser, also after a restart. */
import { defineMessage, RequestError, type Schema } from 'isogossip';
import { type Server, startServer } from 'isogossip/server';
import * as Y from 'yjs';
import * as db from './database.js';
import { CHANNEL, COLORS, NAME_MAX, TEXT, TEXT_MAX, TOO_LONG } from './limits.js';

/** The text and its history. Replicas that save at the same moment can exceed it, so it is half of a snapshot's limit. */
const DOCUMENT_BYTES_MAX = 2 * 1024 * 1024;

/** A minimal Standard Schema. Your application can pass those of Zod, Valibot or ArkType. */
function schema<T>(isValid: Check): Schema<T> {
  const validate = (value: unknown) =>
    isValid(value) ? { value: value as T } : { issues: [{ message: 'is invalid' }] };
  return { '~standard': { version: 1, vendor: 'editor', validate } };
}

type Check = (value: unknown) => boolean;
const optional = (check: Check) => (value: unknown) => value === null || value === undefined || check(value);
const only = (fields: Record<string, Check>) => (value: unknown) =>
  Object.keys({ ...fields, ...Object(value) }).every(
    (name) => Object.hasOwn(fields, name) && fields[name]?.(Object(value)[name]),
  );
const count: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0;

// Other pages put a state's colour into a style, and resolve its positions.
const position = only({
  tname: (value) => value === TEXT,
  type: optional(() => false),
  item: optional(only({ client: count, clock: count })),
  assoc: Number.isInteger,
});
const user = only({
  name: (value) => typeof value === 'string' && value.length <= NAME_MAX,
  color: (value) => COLORS.includes(value as string),
});
const state = only({ user, cursor: optional(only({ anchor: position, head: position })) });

/** Applies an update to the saved document. @throws RequestError, which the sender's page shows. */
function check(doc: Y.Doc, update: Uint8Array): void {
  const text = doc.getText(TEXT);
  const saved = Y.encodeStateAsUpdate(doc);
  const before = { length: text.length, bytes: saved.length };
  const reloaded = new Y.Doc();
  try {
    Y.applyUpdate(doc, update);
    // Yjs trusts updates. A malformed one can apply here, and then break loading or load as another text.
    Y.mergeUpdates([saved, update]);
    Y.applyUpdate(reloaded, Y.encodeStateAsUpdate(doc));
  } catch {
    throw new RequestError('INVALID', 'The edit is not a Yjs update.');
  }
  if (doc.store.pendingStructs || doc.store.pendingDs)
    throw new RequestError('INCOMPLETE', 'The edit depends on one that the server does not have.');
  if (reloaded.getText(TEXT).toString() !== text.toString())
    throw new RequestError('INVALID', 'The edit is malformed.');
  // CodeMirror would count embedded objects and carriage returns differently, and misplace later edits.
  if (text.toString().replaceAll('\r', '').length !== text.length)
    throw new RequestError('INVALID', 'The edit is not plain text.');
  // A document that is above a limit may still shrink.
  if (text.length > Math.max(TEXT_MAX, before.length)) throw new RequestError('TOO_LARGE', TOO_LONG);
  if (Y.encodeStateAsUpdate(doc).length > Math.max(DOCUMENT_BYTES_MAX, before.bytes))
    throw new RequestError('TOO_LARGE', 'The document and its history would exceed 2 MiB.');
}

export function startEditor(origins: string[]): Promise<Server> {
  const bytes = schema<Uint8Array>((value) => value instanceof Uint8Array);
  return startServer({
    origins,
    // The document is public: everybody may edit it. Check your login here, and the user in `authorizeChannel`.
    authorize: () => true,
    expose: [defineMessage('yjs.update', bytes)],
    presence: schema(only({ id: count, state: optional(state) })),
    authorizeChannel: (_from, name) => name === CHANNEL,
    snapshot: async (_from, name) => Y.encodeStateAsUpdate(await db.load(name)),
    // An update is saved before anyone receives it. After a failover it may be saved twice, which does no harm.
    async onPublish({ channel, data }) {
      check(await db.load(channel), data);
      await db.save(channel, data);
    },
  });
}
