/** Streamed responses for a client. A page that does not call `clientStreams` does not contain their code. */
import { GossipError } from '../base/errors.js';
import { throughGateway, type UseConnection } from '../streams/browser.js';
import { type StreamCalls, streamCalls } from '../streams/calls.js';
import { type Client, CONNECTION } from './client.js';

/** The result of {@link clientStreams}. */
export type ClientStreams = StreamCalls;

/**
 * Returns the calls that read streamed responses through a client. The gateway must list each stream in `expose`.
 * @throws GossipError `ERR_OPTION`
 * @example
 * ```ts
 * import { clientStreams, connect, defineStream } from 'isogossip/client';
 *
 * const answer = defineStream<{ prompt: string }, string>('answer');
 * const streams = clientStreams(connect('/gossip'));
 * const tokens = await streams.open(answer, { prompt: 'Why is the sky blue?' }, { id: crypto.randomUUID() });
 * for await (const token of tokens) document.body.append(token);
 * ```
 */
export function clientStreams(client: Client): ClientStreams {
  const use = (client as { [CONNECTION]?: UseConnection } | undefined)?.[CONNECTION];
  if (!use) throw new GossipError('ERR_OPTION', "clientStreams needs the result of connect() of 'isogossip/client'");
  return streamCalls(throughGateway(use)) as ClientStreams;
}
