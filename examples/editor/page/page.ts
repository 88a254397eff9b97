/** The page: CodeMirror on a Yjs document, which IndexedDB keeps in this browser and the provider on the servers. */
import { defaultKeymap } from '@codemirror/commands';
import { EditorState } from '@codemirror/state';
import { EditorView, keymap, placeholder } from '@codemirror/view';
import { connect } from 'isogossip/client';
import { yCollab, ySyncAnnotation, yUndoManagerKeymap } from 'y-codemirror.next';
import { IndexeddbPersistence } from 'y-indexeddb';
import { Awareness } from 'y-protocols/awareness';
import * as Y from 'yjs';
import { CHANNEL, COLORS, NAME_MAX, TEXT, TEXT_MAX, TOO_LONG } from '../limits.js';
import { type OnStatus, provide } from '../provider.js';

/** Every replica's URL. Behind a load balancer, `connect('/gossip')` is enough. */
declare const GATEWAYS: string[];

const NAMES = ['Fox', 'Heron', 'Lynx', 'Otter', 'Robin', 'Wren', 'Badger', 'Finch', 'Hare', 'Owl', 'Seal', 'Stoat'];
const LABELS = { offline: 'Offline', saving: 'Saving…', saved: 'Saved', failed: 'Not saved' };
const element = (id: string) => document.getElementById(id) as HTMLElement;

const problems = { input: '', server: '', storage: '' };
function showProblem(kind: keyof typeof problems, message: string): void {
  if (problems[kind] === message) return;
  problems[kind] = message;
  element('problem').textContent = Object.values(problems).join(' ').trim();
}

const showStatus: OnStatus = (status, error) => {
  element('status').textContent = LABELS[status];
  element('status').className = status;
  showProblem('server', error ? `This page is out of sync with the others. ${error.message}` : '');
};

const doc = new Y.Doc();
const text = doc.getText(TEXT);
// The local copy keeps unsaved edits through a reload. `get` rejects if the browser denies storage.
new IndexeddbPersistence(`editor/${CHANNEL}`, doc)
  .get('')
  .catch(() => showProblem('storage', 'This browser stores nothing, so a reload loses unsaved edits.'));

const awareness = new Awareness(doc);
awareness.on('change', () => {
  const people = Array.from(awareness.getStates(), ([id, { user }]) => {
    const item = document.createElement('li');
    item.textContent = id === doc.clientID ? `${user.name} (you)` : user.name;
    item.style.backgroundColor = user.color;
    return item;
  });
  element('people').replaceChildren(...people);
});
const name = new URLSearchParams(location.search).get('name') || (NAMES[doc.clientID % NAMES.length] as string);
const hue = [...name].reduce((sum, letter) => sum + letter.charCodeAt(0), 0);
awareness.setLocalStateField('user', { name: name.slice(0, NAME_MAX), color: COLORS[hue % COLORS.length] });

/** Refuses input above the limit before it enters the document. Changes that come from Yjs must always pass. */
const limit = EditorState.transactionFilter.of((change) => {
  if (!change.docChanged || change.annotation(ySyncAnnotation)) return change;
  const fits = change.newDoc.length <= Math.max(TEXT_MAX, change.startState.doc.length);
  showProblem('input', fits ? '' : `Nothing was inserted. ${TOO_LONG}`);
  return fits ? change : [];
});

/**
 * The labels of other users' cursors are inside the editable element, between word joiners (U+2060). When a key replaces
 * a selection, CodeMirror can read one back as typed text.
 */
const dropLabels = EditorView.inputHandler.of((view, from, to, typed) => {
  const insert = typed.replace(/\u2060.*\u2060\n?/s, '');
  if (insert === typed) return false;
  view.dispatch({
    changes: { from, to, insert },
    selection: { anchor: from + insert.length },
    userEvent: 'input.type',
  });
  return true;
});

new EditorView({
  parent: element('editor'),
  extensions: [
    limit,
    dropLabels,
    yCollab(text, awareness),
    keymap.of([...yUndoManagerKeymap, ...defaultKeymap]),
    placeholder('Write here, and open this page in a second window.'),
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-label': 'Document' }),
  ],
});

function showLength(): void {
  element('length').textContent = `${text.length.toLocaleString('en')} of ${TEXT_MAX.toLocaleString('en')} characters`;
}
text.observe(showLength);
showLength();

// The replica that served this page comes first.
const isOwn = (url: string) => Number(new URL(url).host === location.host);
const client = connect({ gateways: GATEWAYS.sort((a, b) => isOwn(b) - isOwn(a)) });

const offline = element('offline') as HTMLInputElement;
let stop: (() => void) | undefined;
function follow(): void {
  stop?.();
  stop = offline.checked ? undefined : provide(client, CHANNEL, awareness, showStatus);
  if (offline.checked) showStatus('offline');
}
offline.addEventListener('change', follow);
follow();
