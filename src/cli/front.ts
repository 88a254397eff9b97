/** The interface between a running member and its output: `json-lines.ts` for programs, `person.ts` for people. */
import type { Writable } from 'node:stream';
import type { Cluster, GossipError, Logger, Member, Message, VisibleState } from '../index.js';
import { Output } from './output.js';

/** Shows a member, and may also control it. */
export interface Front {
  readonly logger: Logger;
  /**
   * Shows the running member, and every change from now on.
   * @param stop - makes the member leave.
   * @param gateway - the URL that leaves dial, if the member is a gateway.
   * @param joined - resolves when the first join attempt is over. Commands wait for it.
   */
  attach(cluster: Cluster, stop: () => void, gateway?: string, joined?: Promise<unknown>): void;
  /** Shows an application message, or a request that the command echoes. */
  message(message: Pick<Message<unknown>, 'type' | 'name' | 'data' | 'from' | 'tag'>): void;
  /** The join from the command line has failed. The seeds are still tried. */
  joinFailed(error: GossipError): void;
  /** The member has left. Resolves when all output is written. */
  stopped(): Promise<void>;
}

/** Calls a handler for each change of another member's state. */
export function onMemberChange(cluster: Cluster, handler: (member: Member, previous: VisibleState) => void): void {
  for (const name of ['joined', 'state', 'left', 'removed'] as const) {
    cluster.on(name, ({ member, previous }) => handler(member, previous));
  }
}

/** Standard error, which drops lines when its reader is too slow. */
export function errorOutput(errors: Writable): Output {
  return new Output(errors, (count) => `warn: ${count} log lines were dropped because they were read too slowly\n`);
}
