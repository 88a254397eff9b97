/** Member snapshots and their events, including rows that change again before an event is emitted. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { MemberView } from '../../../src/cluster/peers/member-view.js';
import { defineRequest, type Member } from '../../../src/index.js';
import { Machine } from '../../../src/protocol/machine.js';
import type { Core } from '../../../src/protocol/member.js';
import { MemberRow } from '../../../src/protocol/membership/row.js';
import { pair, settled } from '../../support/cluster-harness.js';
import { recordOf } from '../../support/fake-context.js';

const row = (state: MemberRow['state']) => new MemberRow(recordOf(1, { state }), 0);

test('an event keeps its state after the row changes', () => {
  const view = new MemberView();
  const dead = row('dead');
  const now = view.member(dead);
  const event = view.event({ kind: 'state', row: dead, state: 'suspect', previous: 'alive' });
  expect(event).toMatchObject({ type: 'state', previous: 'alive', member: { state: 'suspect' } });
  expect(Object.isFrozen(event.member)).toBe(true);
  expect(view.member(dead)).toBe(now);
  expect(view.event({ kind: 'state', row: dead, state: 'dead', previous: 'suspect' }).member).toBe(now);
});

test.each([
  ['alive', 'unknown', 'joined'],
  ['suspect', 'unknown', 'joined'],
  ['alive', 'dead', 'joined'],
  ['suspect', 'dead', 'joined'],
  ['alive', 'leaving', 'joined'],
  ['suspect', 'alive', 'state'],
  ['alive', 'suspect', 'state'],
  ['dead', 'alive', 'state'],
  ['dead', 'leaving', 'state'],
  ['leaving', 'alive', 'left'],
  ['removed', 'dead', 'removed'],
] as const)('%s after %s is emitted as %s', (state, previous, type) => {
  const changed = row(state === 'removed' ? 'dead' : state);
  const event = new MemberView().event({ kind: 'state', row: changed, state, previous });
  expect(event).toMatchObject({ type, previous, member: { state } });
});

test('a list keeps its identity until a member changes', () => {
  const view = new MemberView();
  const rows = [row('alive'), row('suspect')] as [MemberRow, MemberRow];
  let edits = 0;
  const list = (state?: string) => view.list(rows, ++edits, 0, state);
  const [all, alive, dead] = [list(), list('alive'), list('dead')];
  expect([all.length, alive.length, dead.length]).toEqual([2, 1, 0]);
  expect([list(), list('alive'), list('dead')].map((one, at) => one === [all, alive, dead][at])).toEqual([
    true,
    true,
    true,
  ]);
  rows[1].state = 'dead';
  expect(list('alive')).toBe(alive);
  expect(list()).not.toBe(all);
  expect(list('dead')).toEqual([view.member(rows[1])]);
});

test.each([
  ['sort', (list) => list.sort((x, y) => y.address.localeCompare(x.address))],
  ['pop', (list) => list.pop()],
  ['push', (list) => list.push(list[0] as Member)],
  ['fill', (list) => list.fill(list[1] as Member)],
  ['delete', (list) => delete list[0]],
] as [string, (list: Member[]) => unknown][])('%s on members() does not change later results', async (_, edit) => {
  const [, a] = await pair();
  const edited = a.members();
  const before = [...edited];
  edit(edited);
  expect(edited).not.toEqual(before);
  expect(a.members()).toEqual(before);
  expect(a.members()).toBe(a.members());
});

test('members() after a request reads no row', async () => {
  const [h, a, b] = await pair({ metadata: { zone: 'z' } });
  const echo = defineRequest<number, number>('echo');
  b.handle(echo, ({ data }) => data);
  const before = a.members();
  await h.within(a.request(b.id, echo, 1), 1000);
  const member = vi.spyOn(MemberView.prototype, 'member');
  onTestFinished(() => member.mockRestore());
  expect(a.members()).toBe(before);
  expect(member).not.toHaveBeenCalled();
});

test('modified bytes in listed metadata are restored', () => {
  const view = new MemberView();
  const rows = [new MemberRow(recordOf(1, { metadata: { key: Uint8Array.of(1) }, metadataBytes: 9 }), 0)];
  const key = (inputs: number) => view.list(rows, 0, inputs)[0]?.metadata.key as Uint8Array;
  key(1).fill(0);
  expect(key(2)).toEqual(Uint8Array.of(1));
});

test('every visible change of a table counts as an edit', async () => {
  const { handle } = Machine.prototype;
  const look = ({ members, arrivals }: Machine) => ({
    edits: members.edits + arrivals.edits,
    list: JSON.stringify(new MemberView().list(arrivals.allVisible(members.all()), 0, 0)),
  });
  const changes = { all: 0, uncounted: 0 };
  const spy = vi.spyOn(Machine.prototype, 'handle').mockImplementation(function (this: Machine, ...input) {
    const before = look(this);
    const effects = handle.apply(this, input);
    const after = look(this);
    if (after.list !== before.list) changes[after.edits === before.edits ? 'uncounted' : 'all']++;
    return effects;
  });
  onTestFinished(() => spy.mockRestore());
  const [h, a, b] = await pair();
  const leaf = await h.leafAt(a);
  const large = await h.member({ metadata: { text: 'x'.repeat(3000) } });
  const steps = [
    () => large.join(b.address),
    () => b.setMetadata({ load: 1 }),
    () => leaf.setMetadata({ name: 'n' }),
    () => leaf.reconnect(),
    () => large.leave(),
    () => leaf.forget(large.id),
    () => a.forget(large.id),
    () => b.close(),
  ];
  for (const step of steps) {
    await h.within(Promise.resolve(step()), 5000);
    await h.clock.advance(3000);
  }
  expect(changes.all).toBeGreaterThan(20);
  expect(changes.uncounted).toBe(0);
});

test('members() follows hiding, showing and a new address', async () => {
  const [, a, b] = await pair();
  const { arrivals, members } = a.shell.core as Core;
  const address = () => a.members().find(({ id }) => id === b.id)?.address;
  expect(address()).toBe(b.address);
  arrivals.hide(b.id);
  expect(address()).toBeUndefined();
  arrivals.show(b.id);
  expect(address()).toBe(b.address);
  members.setAddress(members.get(b.id) as MemberRow, 'moved:1');
  expect(address()).toBe('moved:1');
});

test('one change event follows each batch of events, and closing', async () => {
  const [h, a, b] = await pair();
  const told: string[] = [];
  a.on('change', () => told.push(`change: ${a.status}, ${a.members({ state: 'alive' }).length} alive`));
  a.on('metadata', () => told.push('metadata'));
  a.setMetadata({ one: 1 });
  a.setMetadata({ two: 2 });
  await settled();
  expect(told.splice(0)).toEqual(['metadata', 'metadata', 'change: connected, 2 alive']);
  await b.leave();
  await h.clock.advance(1000);
  expect(told.splice(0)).toEqual(['change: connected, 1 alive']);
  await a.leave();
  expect(told).toEqual(['change: closed, 0 alive']);
});
