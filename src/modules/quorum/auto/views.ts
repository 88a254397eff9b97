/** What one member knows about its quorum's voters, from its own log and from the logs that others report. */
import { type Configuration, nameOf } from '../log.js';
import type { PilotOptions } from './effects.js';
import type { PeerStatuses } from './peers.js';
import { isLater, type Origin, type View } from './status.js';

const NOBODY: Configuration = { voters: [] };

export class Views {
  /** The latest end of the log that another member has reported. */
  reported: View | undefined;

  constructor(
    private readonly options: PilotOptions,
    private readonly peers: PeerStatuses,
  ) {}

  get own(): View | undefined {
    const log = this.options.replica()?.log;
    return log?.lastIndex ? { term: log.lastTerm, index: log.lastIndex, configuration: log.configuration } : undefined;
  }

  get latest(): View | undefined {
    const { own, reported } = this;
    return isLater(reported, own) ? reported : own;
  }

  /** The names of the voters. While they change, these are the new ones. */
  get voters(): readonly string[] {
    const { voters, next = voters } = this.latest?.configuration ?? NOBODY;
    return next.map(nameOf);
  }

  /** How many voters decide. While they change, it is the smaller number. */
  get seats(): number {
    const { voters, next = voters } = this.latest?.configuration ?? NOBODY;
    return Math.min(voters.length, next.length);
  }

  /** The voters that the next leader needs: those in the latest log of a member that responds. */
  electorate(origin: Origin, nowMs: number): Configuration {
    return (this.peers.latestLog(origin, this.own, nowMs) ?? this.reported)?.configuration ?? NOBODY;
  }

  /** The ids of the voters that do not respond, if no majority is left without them. */
  missing(origin: Origin, ownId: string, nowMs: number): readonly string[] | undefined {
    const missingOf = (voters?: Configuration) => voters && this.peers.missing(voters, origin, ownId, nowMs);
    // A replica that is catching up may have only former voters in its log.
    return missingOf(this.latest?.configuration) ?? missingOf(this.electorate(origin, nowMs));
  }
}
