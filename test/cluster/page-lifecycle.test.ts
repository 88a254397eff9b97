/** The page events that a leaf receives, with a mock document. */
import { afterEach, expect, test, vi } from 'vitest';
import type { Cluster } from '../../src/cluster/cluster.js';
import { watchPage } from '../../src/cluster/create-leaf.js';

const ends = new Set<AbortController>();
afterEach(() => {
  for (const end of ends) end.abort();
  vi.unstubAllGlobals();
  vi.useRealTimers();
});

/** A mock page, and the inputs that its leaf receives. */
function play(visibilityState: 'visible' | 'hidden' = 'visible', more = {}, end = new AbortController()) {
  const told: string[] = [];
  const cluster = {
    shell: { input: ({ type: _, ...input }: { type: string }) => told.push(JSON.stringify(input)) },
    leave: async () => told.push('leave'),
    ...more,
  };
  const window = new EventTarget();
  const document = Object.assign(new EventTarget(), { visibilityState });
  vi.stubGlobal('document', document);
  vi.stubGlobal('addEventListener', window.addEventListener.bind(window));
  ends.add(end);
  watchPage(cluster as unknown as Cluster, end.signal);
  const fire = (on: EventTarget, type: string, more = {}) => {
    told.length = 0;
    on.dispatchEvent(Object.assign(new Event(type), more));
    return [...told];
  };
  return {
    told,
    end,
    turn(state: 'visible' | 'hidden') {
      document.visibilityState = state;
      return fire(document, 'visibilitychange');
    },
    onDocument: (type: string) => fire(document, type),
    onWindow: (type: string, persisted?: boolean) => fire(window, type, { persisted }),
  };
}

const VISIBLE = '{"hidden":false,"look":false,"asleep":false}';
const HIDDEN = '{"hidden":true,"look":false,"asleep":false}';
const LOOK = '{"hidden":false,"look":true,"asleep":false}';
const LOOK_HIDDEN = '{"hidden":true,"look":true,"asleep":false}';
const ASLEEP = '{"hidden":true,"look":false,"asleep":true}';

test('reports when a page is hidden or shown', () => {
  const { told, turn } = play();
  expect(told).toEqual([]);
  expect(turn('hidden')).toEqual([HIDDEN]);
  expect(turn('visible')).toEqual([VISIBLE]);
});

test('reports a page that starts hidden', () => {
  expect(play('hidden').told).toEqual([HIDDEN]);
});

test('a frozen page is hidden, and checks its connection on resume', () => {
  const page = play();
  expect(page.onDocument('freeze')).toEqual([HIDDEN]);
  expect(page.onDocument('resume')).toEqual([LOOK]);
  page.turn('hidden');
  expect(page.onDocument('freeze')).toEqual([HIDDEN]);
  expect(page.onDocument('resume')).toEqual([LOOK_HIDDEN]);
});

test('checks the connection when back online, even if hidden', () => {
  const page = play();
  expect(page.onWindow('online')).toEqual([LOOK]);
  page.turn('hidden');
  expect(page.onWindow('online')).toEqual([LOOK_HIDDEN]);
});

test('sleeps in the back-forward cache, and checks on return', () => {
  const page = play();
  expect(page.onWindow('pageshow', false)).toEqual([]);
  expect(page.onWindow('pagehide', true)).toEqual([ASLEEP]);
  expect(page.onWindow('pageshow', true)).toEqual([LOOK]);
});

test('a page that is not cached leaves', () => {
  expect(play().onWindow('pagehide', false)).toEqual(['leave']);
});

test('logs a failure to leave when the page closes', async () => {
  const error = vi.fn();
  play('visible', { leave: () => Promise.reject(new Error('stuck')), logger: { error } }).onWindow('pagehide', false);
  await vi.waitFor(() => expect(error).toHaveBeenCalledWith('failed to leave the cluster', { error: 'stuck' }));
});

test('starts no timer for a leaf that is already closed', () => {
  vi.useFakeTimers();
  const end = new AbortController();
  end.abort();
  play('visible', {}, end);
  expect(vi.getTimerCount()).toBe(0);
});

test('checks the clock every second', () => {
  vi.useFakeTimers();
  const { told } = play();
  vi.advanceTimersByTime(3000);
  expect(told).toEqual(['{}', '{}', '{}']);
});

test('a leaf that has left gets no more events', () => {
  vi.useFakeTimers();
  const page = play();
  page.end.abort();
  expect(page.turn('hidden')).toEqual([]);
  expect(page.onWindow('pagehide', true)).toEqual([]);
  vi.advanceTimersByTime(3000);
  expect(page.told).toEqual([]);
});

test('does nothing without a page', () => {
  vi.stubGlobal('document', undefined);
  watchPage({} as Cluster, new AbortController().signal);
});
