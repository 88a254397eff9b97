/**
 * A Yjs provider on an isogossip channel. Edits are messages, cursors are presence states, and the saved document is
 * the channel's snapshot. After any failure it compares the document with a new snapshot, and sends what the server
 * lacks. So it never skips an update, and needs no outbox for offline edits.
 */
import { type Client, defineMessage, type GossipError, type Subscription } from 'isogossip/client';
import type { Awareness } from 'y-protocols/awareness';
import * as Y from 'yjs';

/** With `failed`, this document differs from the server's, and `error` says why. Show it to the user. */
export type OnStatus = (status: 'offline' | 'saving' | 'saved' | 'failed', error?: Error) => void;
type Presence = { id: number; state: object | null };

const update = defineMessage<Uint8Array>('yjs.update');
/** The origin of the changes that this provider makes. */
const REMOTE = Symbol('isogossip');
const RETRY_MS = 1000;
/** A server that fails while it saves an update may never publish it. A regular snapshot finds such an update. */
const RESYNC_MS = 60_000;

/** Keeps `awareness` and its document in sync with a channel. @returns a function that ends this. */
export function provide(client: Client, channel: string, awareness: Awareness, onStatus: OnStatus): () => void {
  const { doc, states } = awareness;
  const stopped = new AbortController();
  const { signal } = stopped;
  let room: Subscription<Presence, Uint8Array> | undefined;
  /** The updates to send. It is `undefined` while only a snapshot can tell what the server lacks. */
  let unsaved: Uint8Array[] | undefined;
  let isSending = false;
  let error: Error | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;

  function report(): void {
    if (signal.aborted) return;
    if (error) onStatus('failed', error);
    else onStatus(!room?.receiving ? 'offline' : unsaved && !isSending ? 'saved' : 'saving');
  }

  function syncIn(ms: number): void {
    clearTimeout(timer);
    // Adding a handler loads a new snapshot. This one is removed at once.
    if (!signal.aborted) timer = setTimeout(() => (room ? room.on('snapshot', () => {})() : subscribe()), ms);
  }

  function fail(cause: GossipError): void {
    unsaved = undefined;
    error = cause.temporary ? undefined : cause;
    syncIn(cause.temporary ? RETRY_MS : RESYNC_MS);
    report();
  }

  /** One message at a time, so that no update overtakes a failed one on which it depends. */
  async function send(): Promise<void> {
    while (room && unsaved?.length && !isSending && !signal.aborted) {
      isSending = true;
      report();
      await room.publish(update, Y.mergeUpdates(unsaved.splice(0))).catch(fail);
      if (unsaved) error = undefined;
      isSending = false;
    }
    report();
  }

  function onEdit(edit: Uint8Array, origin: unknown): void {
    if (origin === REMOTE) return;
    if (unsaved) unsaved.push(edit);
    else if (error) syncIn(RETRY_MS); // the user may have removed the cause
    void send();
  }

  function onSnapshot(snapshot: Uint8Array): void {
    Y.applyUpdate(doc, snapshot, REMOTE);
    // What changes a copy of the server's document is what the server lacks.
    const [saved, missing] = [new Y.Doc(), [] as Uint8Array[]];
    Y.applyUpdate(saved, snapshot);
    saved.on('update', (edit) => missing.push(edit));
    Y.applyUpdate(saved, Y.encodeStateAsUpdate(doc));
    unsaved = missing;
    if (missing.length === 0) error = undefined;
    syncIn(RESYNC_MS);
    void send();
  }

  const sendCursor = (_: unknown, origin: unknown) =>
    origin === REMOTE || room?.setPresence({ id: doc.clientID, state: awareness.getLocalState() });

  /** Presence already orders and expires states, so they bypass the clocks of the awareness protocol. */
  function showCursors(all: Presence[]): void {
    const before = [...states.keys()].filter((id) => id !== doc.clientID);
    for (const id of before) states.delete(id);
    for (const { id, state } of all) if (state && id !== doc.clientID) states.set(id, state);
    const added = [...states.keys()].filter((id) => id !== doc.clientID && !before.includes(id));
    const [updated, removed] = [before.filter((id) => states.has(id)), before.filter((id) => !states.has(id))];
    awareness.emit('change', [{ added, updated, removed }, REMOTE]);
  }

  async function subscribe(): Promise<void> {
    room = (await client.subscribe<Presence, Uint8Array>(channel, { signal }).catch(fail)) ?? undefined;
    if (!room || signal.aborted) return room?.unsubscribe();
    room.on('snapshot', onSnapshot); // at first, and after each gap
    room.on(update, ({ data }) => Y.applyUpdate(doc, data, REMOTE));
    room.on('presence', () => showCursors([...(room?.users().values() ?? [])].flat()));
    room.on('receiving', report);
    room.on('closed', (cause) => {
      room = undefined;
      if (cause) fail(cause);
    });
    sendCursor(null, null);
  }

  doc.on('update', onEdit);
  awareness.on('change', sendCursor);
  report();
  void subscribe();
  return () => {
    stopped.abort();
    clearTimeout(timer);
    doc.off('update', onEdit);
    awareness.off('change', sendCursor);
    showCursors([]);
    void room?.unsubscribe();
  };
}
