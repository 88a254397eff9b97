/** The request with which one server opens, resumes or cancels a stream at another, and its use with a group. */
import { abortError, GossipError } from '../../base/errors.js';
import { notRun } from '../../base/not-run.js';
import type { CallTarget } from '../../cluster/module-host.js';
import type { Cluster, Member, MemberId } from '../../index.js';
import { NAMED } from '../../messages/message-types.js';
import type { StreamCall } from '../../streams/port.js';
import { toError } from '../../subscriptions/calls.js';
import type { Failure } from '../../wire/client-packets.js';
import type { AskOptions } from '../group/index.js';
import { RoutedCall, type WorkEnd } from '../routed-call.js';
import { moduleRequest } from '../wire-types.js';

export interface ServerCall extends StreamCall {
  /**
   * Only if a group has chosen the receiver, where the stream then counts toward `incomingRequestsMax`. It is the
   * sender's number for the stream, with which `cancel` finds one that has no id.
   */
  readonly ticket?: number;
}

type CallData = ServerCall & { n: string; owner: string };

export interface CallResponse {
  run?: string;
  /** Proves that no handler has started, because what a handler throws fails the reader instead. */
  failure?: Failure;
  /** Whether the server shuts down. Comes with an unknown id. */
  leaving?: boolean;
}

/** A call between servers. `resume` and `cancel` concern only the streams of their receiver. */
export const CALL = moduleRequest<CallData, CallResponse | null>('shared');

/** @returns `undefined` if the member has no streams. */
export async function responseTo(request: Promise<CallResponse | null>): Promise<CallResponse | undefined> {
  const response = await request.catch((error: GossipError) => {
    if (error.code !== 'ERR_NO_HANDLER') throw error;
  });
  if (response?.failure) throw notRun(toError(response.failure));
  return response ?? undefined;
}

export const noStreams = (id: MemberId) =>
  new GossipError('ERR_NO_HANDLER', `${id} has no streams; it needs createStreams()`);

/** A call of `open` that a group routes. */
export class RoutedOpen extends RoutedCall<CallResponse | null> {
  progressed?: () => void;

  /** @param ended - resolves when the reader has ended. */
  constructor(
    cluster: Cluster,
    data: CallData,
    target: CallTarget,
    readonly ended: Promise<WorkEnd>,
  ) {
    const name = typeof data.type === 'string' ? { type: NAMED, name: data.type } : { type: data.type };
    super(cluster, CALL, data, target, { ...name, kind: 'stream' });
  }

  /** An attempt outlives its `signal`, because a handler that starts after the abort needs a reader to cancel it. */
  override async attempt(to: Member, { signal, ...options }: AskOptions = {}): Promise<CallResponse> {
    if (signal?.aborted) throw abortError(signal);
    // A Go peer may use the type's number for a request of its own.
    if (to.via || to.protocol === 'v1')
      throw new GossipError('ERR_NO_HANDLER', 'a leaf or Go peer cannot handle streams');
    const response = await responseTo(super.attempt(to, options));
    if (!response?.run) throw noStreams(to.id);
    return response;
  }
}
