/** `isogossip recover NAME` restarts a quorum that has lost its majority, once the operator agrees. */
import { GossipError } from '../../index.js';
import { planRecovery } from '../../modules/admin/repairs.js';
import { quorumLabel } from '../../modules/admin/status.js';
import { oneOf } from '../args.js';
import type { Command } from '../command.js';

export const recover: Command = {
  summary: 'restart an election, locks or a quorum that lost its majority',
  argument: 'NAME',
  options: {
    kind: { type: 'string', value: 'KIND', help: 'election, locks or quorum, if several have this name' },
    yes: { type: 'boolean', help: 'do not ask: the missing voters are stopped for good' },
  },
  async run({ connect, args: [wanted], values, show, note, prompt }) {
    const wantedKind = oneOf('kind', values.kind as string | undefined, ['election', 'locks', 'quorum']);
    const { kind, name, missing, waitsFor, run } = await planRecovery((await connect()).session, wanted, wantedKind);
    const label = quorumLabel(kind, name);
    note(
      `The ${label} has no leader. ${waitsFor ? 'Addresses of join that do not respond count as missing voters:' : 'These voters are missing:'}`,
      ...(waitsFor ? [`  ${waitsFor}`] : []),
      ...missing.map(({ id, address }) => `  ${id} at ${address}`),
      'Recovery continues without them. If any of them still runs, for example behind a partition,',
      'there can be two leaders, or two holders of a lock. Changes that only they had are lost.',
    );
    if (!values.yes && !/^y(es)?$/i.test((await prompt('Are they all stopped for good? [y/N] ')).trim())) {
      throw new GossipError('ERR_ABORTED', 'nothing was changed; answer yes, or pass --yes');
    }
    note('Recovering. This waits until the old leases have ended.');
    const recovered = await run();
    show({ kind, name, recovered }, () => [
      recovered
        ? `Recovered the ${label}.`
        : `The ${label} ${waitsFor ? 'still waits for its first quorum' : 'has its majority'}, so nothing was changed.`,
    ]);
    return 0;
  },
};
