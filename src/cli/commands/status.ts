/** `isogossip status` prints each member's health, and the leaders, locks, stores and gateways. */
import type { ClusterReport } from '../../modules/admin/types.js';
import { addressOf, columns, section, unansweredSection } from '../columns.js';
import type { Command } from '../command.js';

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
  return [
    ...columns(
      ['MEMBER', 'ID', 'STATUS', 'READY', 'NOTES'],
      members.map(({ address, id, health }) => [
        address,
        id,
        health.status,
        health.ready ? 'yes' : 'no',
        health.reasons.join('; '),
      ]),
    ),
    ...unansweredSection(unanswered),
    ...section(
      ['QUORUM', 'KIND', 'LEADER', 'TOKEN', 'VOTERS'],
      quorums.map((one) => [
        one.name,
        one.kind,
        one.leader ? name(one.leader) : 'none',
        one.token,
        one.voters.map(name).join(', '),
      ]),
    ),
    ...section(
      ['LOCK', 'OF', 'HOLDER', 'TOKEN', 'WAITING'],
      quorums.flatMap((one) =>
        (one.held ?? []).map((lock) => [lock.name, one.name, name(lock.holder), lock.token, lock.waiting]),
      ),
    ),
    ...quorums.flatMap(({ name: of, held, heldCount }) =>
      held && heldCount > held.length ? `and ${heldCount - held.length} more locks of ${of}` : [],
    ),
    ...section(
      ['STORE', 'ENTRIES', 'BYTES', 'REPLICAS', 'MISSING REPLICAS'],
      stores.map((one) => [one.name, one.entries, one.bytes, one.replicas, one.missing.join(', ')]),
    ),
    ...section(
      ['GATEWAY', 'CONNECTIONS', 'LEAVES', 'CLIENTS', 'EXPOSE'],
      gateways.map((one) => [one.address, one.connections, one.leaves, one.clients, one.exposeSet ? 'set' : 'not set']),
    ),
  ];
}
