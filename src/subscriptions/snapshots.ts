/** Loads the snapshots of a browser's subscriptions, and delivers its own messages that a snapshot may lack. */
import { GossipError } from '../base/errors.js';
import type { ChannelMessage, ToClient } from '../wire/client-packets.js';
import { type Calls, toError } from './calls.js';
import type { Entry } from './entry.js';

export class Snapshots {
  constructor(
    private readonly calls: Calls,
    private readonly failed: (error: unknown, what: string) => void,
  ) {}

  /** A snapshot that this gateway cannot give stays due for the next one, and messages do not wait for it. */
  load(entry: Entry): void {
    const { line } = this.calls;
    if (entry.snapshot === 'requested') return;
    entry.snapshot = 'due';
    if (!entry.isReady || !line) return;
    if (entry.hasSnapshot) {
      entry.snapshot = 'requested';
      line.send({ kind: 'snapshot', subscription: entry.number });
      return;
    }
    entry.echo = undefined;
    entry.state.release();
    if (entry.reads) this.reportMissing('snapshot');
  }

  reportMissing(option: 'snapshot' | 'sharedState'): void {
    this.failed(
      new GossipError('ERR_NO_HANDLER', `the gateway has no option ${option}, or is too old`),
      `loading ${option}`,
    );
  }

  /** Requests an outstanding snapshot from the gateway that has just accepted the subscription. */
  resume(entry: Entry): void {
    entry.snapshot &&= entry.state.wantsSnapshot ? 'due' : undefined;
    if (entry.snapshot) this.load(entry);
  }

  receive(entry: Entry, { sender, user, payload, failure }: Extract<ToClient, { kind: 'snapshot' }>): void {
    const { state } = entry;
    if (payload) entry.snapshot = undefined;
    if (!state.isHolding) {
      if (!state.wantsSnapshot) return;
      // It loaded while there was no handler, so it may lack messages that were delivered.
      if (payload) {
        this.load(entry);
        return;
      }
    }
    const echo = { sender, user, seq: Infinity };
    entry.echo = echo;
    if (payload || failure) {
      entry.snapshotError = failure && toError(failure);
      state.setError(entry.snapshotError);
    }
    if (!payload) state.hold();
    else {
      state.release(payload, () => {
        echo.seq = entry.seq;
      });
    }
  }

  /** The application no longer wants the snapshot. */
  abandon(entry: Entry): void {
    entry.echo = undefined;
    if (entry.state.subscription.error === entry.snapshotError) entry.state.setError(undefined);
  }

  /** The gateway has confirmed one of the subscription's own messages. */
  confirmed(entry: Entry, message: Pick<ChannelMessage, 'seq' | 'type' | 'payload'>): void {
    const { echo } = entry;
    if (!echo || message.seq > echo.seq) return;
    // This one may replace what the application has done with later ones, so they follow.
    echo.seq = Math.max(echo.seq, entry.seq);
    entry.state.message({ ...echo, ...message });
  }
}
