/** The grant notifications of a voter, on a quorum that is driven by hand. */
import { expect, test, vi } from 'vitest';
import type { Command, Operation } from '../../../src/modules/lock/commands.js';
import { LockVoter } from '../../../src/modules/lock/voter.js';
import { VirtualClock } from '../../support/virtual-clock.js';

test('a new leader notifies of grants that nobody has announced', () => {
  const handlers: Record<string, (event: object) => void> = {};
  const on = (event: string, handler: (event: object) => void) => {
    handlers[event] = handler;
    return () => {};
  };
  const quorum = { on, leadership: { mine: false } };
  const notify = vi.fn();
  const voter = new LockVoter({ clock: new VirtualClock(), cluster: { on, member() {} } as never, notify, count() {} });
  voter.start(quorum as never);
  const apply = (command: Command) =>
    handlers.applied?.({ command, result: voter.machine.apply(command, { index: 1, term: 1 }) });
  const turn = (member: string, session: number, number: number, operation: Operation) =>
    apply({ type: 'turn', member, session, turn: number, seen: 0, operations: [operation] });
  for (const member of ['ada', 'ben']) apply({ type: 'open', key: member, member, ttlMs: 15_000, previous: 0 });
  turn('ada', 2, 1, { type: 'acquire', claim: 1, name: 'a' });
  turn('ben', 3, 1, { type: 'acquire', claim: 1, name: 'a' });
  turn('ada', 2, 2, { type: 'release', claim: 1 });
  handlers.leadership?.({});
  expect(notify).not.toHaveBeenCalled();

  quorum.leadership = { mine: true };
  handlers.leadership?.({});
  expect(notify.mock.calls).toMatchObject([['ben', { session: 3, grants: [[1, 5]] }]]);
});
