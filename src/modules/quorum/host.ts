/** The module host of a quorum, and the two message types that all quorums, elections and locks share. */
import type { ModuleHost } from '../../cluster/module-host.js';
import type { CounterOf, GaugeOf } from '../metrics.js';
import { moduleMessage, moduleRequest } from '../wire-types.js';

export type QuorumHost = ModuleHost<CounterOf<'quorum'>, GaugeOf<'quorum'>>;

/** A message for one quorum. */
interface Envelope {
  /** The name of the quorum. */
  readonly q: string;
  /** With automatic voters: the id of the sender's quorum. */
  readonly o?: string | undefined;
  /** Asks for responses over a connection, because datagrams seem to be lost. */
  readonly r?: boolean | undefined;
  readonly m: unknown;
}

export const SAY = moduleMessage<Envelope>('quorumMessage');
export const QUORUM_REQUEST = moduleRequest<Envelope, unknown>('quorumRequest');
