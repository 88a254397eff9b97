/** `isogossip status` prints each member's health, and the leaders, locks, stores and gateways. */
import { groupBy } from '../../modules/admin/status.js';
import type { ClusterReport } from '../../modules/admin/types.js';
import { addressOf, columns, section, unansweredSection } from '../columns.js';
import type { Command } from '../command.js';

/** The table shows this many locks of each set. */
const LOCKS_MAX = 50;

export const status: Command = {
  summary: 'show health, leaders, held locks, stores and gateways',
  async run({ connect, show }) {
    const report = await (await connect()).status();
    show(report, () => tables(report));
    return 0;
  },
};

function tables({ members, unanswered, quorums, stores, gateways }: ClusterReport): string[] {
  const name = addressOf([...members, ...unanswered]);
  const notes = members.flatMap(({ address, health }) => health.reasons.map((text) => ({ address, text })));
  return [
    ...columns(
      ['MEMBER', 'ID', 'STATUS', 'READY'],
      members.map(({ address, id, health }) => [address, id, health.status, health.ready ? 'yes' : 'no']),
    ),
    ...section(
      ['REPORTED BY', 'NOTE'],
      groupBy(notes, ({ text }) => text).map(([{ address, text }, ...others]) => [
        others.length > 0 ? `${address} and ${others.length} more` : address,
        text,
      ]),
    ),
    ...unansweredSection(unanswered),
    ...section(
      ['MEMBER', 'BACKEND', 'LATENCY', 'ERRORS'],
      members.flatMap(({ address, backend }) =>
        backend
          ? [[address, backend.down ? 'down' : 'up', backend.down ? null : `${backend.latencyMs} ms`, backend.errors]]
          : [],
      ),
    ),
    ...section(
      ['MEMBER', 'OVERDUE SCHEDULES', 'UNSAVED WRITES', 'STATE FOLLOWERS'],
      members.flatMap(({ address, gauges }) => {
        const values = [gauges.overdueSchedules, gauges.unsavedWrites, gauges.stateFollowers];
        return values.some(Boolean) ? [[address, ...values]] : [];
      }),
    ),
    ...section(
      ['QUORUM', 'KIND', 'LEADER', 'TOKEN', 'VOTERS'],
      quorums.map((one) => [
        one.name,
        one.kind,
        one.leader ? name(one.leader) : (one.backend ?? 'none'),
        one.token,
        one.voters.map(name).join(', '),
      ]),
    ),
    ...section(
      ['LOCK', 'OF', 'HOLDER', 'TOKEN', 'WAITING'],
      quorums.flatMap((one) =>
        (one.held ?? [])
          .slice(0, LOCKS_MAX)
          .map((lock) => [lock.name, one.name, name(lock.holder), lock.token, lock.waiting]),
      ),
    ),
    ...quorums.flatMap(({ name: of, held, heldCount }) =>
      held && heldCount > LOCKS_MAX ? `and ${heldCount - LOCKS_MAX} more of "${of}"; --json lists ${held.length}` : [],
    ),
    ...section(
      ['STORE', 'ENTRIES', 'BYTES', 'REPLICAS'],
      stores.map((one) => [one.name, one.entries, one.bytes, one.replicas]),
    ),
    ...section(
      ['GATEWAY', 'CONNECTIONS', 'LEAVES', 'CLIENTS', 'EXPOSE'],
      gateways.map((one) => [one.address, one.connections, one.leaves, one.clients, one.exposeSet ? 'set' : '*']),
    ),
  ];
}
