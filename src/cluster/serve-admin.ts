/**
 * Makes a full member respond to admin requests. Only the journal runs from the start. The admin
 * module is loaded when the first admin frame arrives.
 */
import { errorMessage } from '../base/errors.js';
import type { Core } from '../protocol/member.js';
import type { Cluster } from './cluster.js';
import type { Framer } from './framing/framer.js';
import { Journal } from './journal.js';
import { MembershipLog } from './membership-log.js';

async function loadAgent(cluster: Cluster) {
  const { agentOf } = await import('../modules/admin/agent.js');
  return agentOf(cluster);
}

/** Sends the simplest admin request to an address. @throws GossipError `ERR_KEY` if the keys differ. */
export async function adminHello(cluster: Cluster, address: string, timeoutMs: number): Promise<unknown> {
  return (await loadAgent(cluster)).caller.call(address, undefined, { op: 'hello', args: {} }, timeoutMs);
}

export function serveAdmin(cluster: Cluster): void {
  const { shell } = cluster;
  const core = shell.core as Core;
  core.observer = new Journal(shell.options.clock, new MembershipLog(shell));
  core.observer.changed(core.self, 'unknown');
  (shell.framer as Framer).admin = async (frame, source) => {
    try {
      return await (await loadAgent(cluster)).receive(frame, source);
    } catch (error) {
      shell.drop('effectsFailed', `admin request: ${errorMessage(error)}`);
      source.unanswered?.();
      return undefined;
    }
  };
}
