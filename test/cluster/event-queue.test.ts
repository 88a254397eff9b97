/** What a loop over `cluster.events()` gets when it has fallen behind. */
import { expect, test } from 'vitest';
import { EventQueue } from '../../src/cluster/event-queue.js';
import type { ClusterEvent } from '../../src/cluster/events.js';

/** Pushes events that are written as `ID TYPE [PREVIOUS or MISSED_MS]` into a queue of two, and reads it. */
async function read(...lines: string[]): Promise<string[]> {
  const queue = new EventQueue(2, () => {}, new Set());
  const lineOf = new Map<ClusterEvent, string>();
  for (const line of lines) {
    const [id, type, previous] = line.split(' ');
    const event = { type, member: { id }, previous, missedMs: Number(previous) } as unknown as ClusterEvent;
    lineOf.set(event, line);
    queue.push(event);
  }
  queue.end();
  const got: string[] = [];
  for await (const event of queue) got.push(lineOf.get(event) as string);
  return got;
}

test("a full queue keeps every member's only event", async () => {
  const lines = ['a left alive', 'b joined unknown', 'c state alive', 'd metadata', 'e removed dead'];
  expect(await read(...lines)).toEqual(lines);
});

test('a full queue keeps the latest event of each type', async () => {
  const flap = ['a state alive', 'a joined dead'];
  expect(await read('a joined unknown', 'b metadata', ...flap, ...flap, ...flap)).toEqual([
    'a joined unknown',
    'b metadata',
    ...flap,
  ]);
});

test('members that come and go unread take no room', async () => {
  const visit = (id: string) => [`${id} joined unknown`, `${id} metadata`, `${id} left alive`, `${id} removed dead`];
  expect(await read('a removed dead', ...visit('a'), ...visit('b'), ...visit('a'))).toEqual(['a removed dead']);
});

test('a report of missed messages outlasts later resumptions', async () => {
  expect(await read('b metadata', 'a resumed 5', 'a resumed 0', 'a resumed 0')).toEqual([
    'b metadata',
    'a resumed 5',
    'a resumed 0',
  ]);
});

test('waiting readers are served in order, and a break releases the queue', async () => {
  const queues = new Set<EventQueue>();
  const queue = new EventQueue(5, () => {}, queues);
  const waiting = [queue.next(), queue.next()];
  for (const id of 'abcd') queue.push({ type: 'metadata', member: { id } } as ClusterEvent);
  expect((await Promise.all(waiting)).map(({ value }) => value.member.id)).toEqual(['a', 'b']);
  for await (const _ of queue) break;
  expect([queues.size, await queue.next()]).toEqual([0, { done: true, value: undefined }]);
});
