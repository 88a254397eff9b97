/** What the readers of streamed responses, gateways and the streams module have in common. */
import type { Clock } from '../base/clock.js';
import type { Contexts } from '../base/tracing.js';
import type { Turns } from '../base/turns.js';
import type { TypeKey } from '../messages/message-types.js';
import type { Read } from '../wire/stream-reads.js';

/** The bytes of a page for a browser. Source: 4 s at 128 kbit/s, for which channel messages wait behind it. */
export const BROWSER_PAGE_BYTES = 64 * 1024;
/** The time for `open`, `resume` and `cancel`. Source: above that in which a crashed server is declared dead. */
export const CALL_MS = 15_000;
/** The key under which a member holds its {@link StreamPort}. */
export const STREAM_PORT = 'streams';

/**
 * `open`, `resume` or `cancel`, as the codec encodes it. Its result is the `run` of a read, or nothing for an unknown
 * id.
 */
export interface StreamCall extends Contexts {
  readonly action: 'open' | 'resume' | 'cancel';
  readonly type: TypeKey;
  /** Only a kept stream has one. */
  readonly id?: string | undefined;
  readonly data?: unknown;
}

/** The streams module, as its member's gateway sees it. The messages of its errors may be shown to browsers. */
export interface StreamPort<From> {
  call(call: StreamCall, from: From, owner: string): Promise<string | undefined>;
  /** @returns the encoded page. */
  read(read: Read): Promise<Uint8Array>;
  /** For a gateway that shuts down: finds out where its readers could go on. Never rejects. */
  otherServers(): Promise<OtherServers>;
}

/** What a member that shuts down knows of the others. */
export interface OtherServers {
  /** Whether one of them has streams, and is not known to shut down. */
  readonly canOpen: boolean;
  /** Whether one of them produces this run, and is known to stay. */
  keeps(run: string): boolean;
}

/** The streams of one connection, as a gateway that shuts down sees them. */
export interface BrowserStreams {
  /** Set while a shutdown holds the connection. @returns whether it stays, in spite of that cause. */
  staysFor: ((cause: 'renewal' | 'call' | 'request') => boolean) | undefined;
  readonly isCalling: boolean;
  /** Whether the browser opens or reads a stream that it may be unable to finish at another gateway. */
  needsGateway(others: OtherServers): boolean;
}

/** How one reader reaches its stream. */
export interface StreamConnection {
  readonly clock: Pick<Clock, 'now' | 'schedule'>;
  readonly turns: Turns;
  readonly closed: AbortSignal;
  readonly owner: string;
  readonly pageBytes: number;
  /** The most bytes that the reader requests ahead. */
  readonly windowBytes: number;
  decode(bytes: Uint8Array): unknown;
  /** @returns the encoded page. */
  read(read: Read, timeoutMs: number): Promise<Uint8Array>;
  /** In a browser. @throws GossipError if the user has changed. @returns true if that is not known yet. */
  checkUser?(): boolean;
  /** The reader has ended, with this error unless it was read to its end or cancelled. Only the first call counts. */
  readonly ended?: ((error: unknown) => void) | undefined;
}
