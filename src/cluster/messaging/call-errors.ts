/** Names the request, the role or ring, and the member in the errors of a server's calls. */
import { GossipError, shorten } from '../../base/errors.js';
import { RequestError } from '../../messages/request-error.js';
import type { Member } from '../events.js';
import { type CallTarget, isApplicationRequest, type RequestName } from './call-stats.js';

/** The length to which a server's name is cut. Source: guess, the name of a Kubernetes pod usually fits. */
const NAME_LENGTH_MAX = 48;

/** The member that a call went to. Only its id is known if it is not in the member table. */
export type Callee = Pick<Member, 'id'> & Partial<Pick<Member, 'via' | 'metadata'>>;

/**
 * Returns a copy of an error of the library, whose message starts with the call. Returns all other errors unchanged.
 * It copies because several calls may share one error.
 */
export function nameCall(error: unknown, request: RequestName, to?: Callee, target?: CallTarget): unknown {
  if (!(error instanceof GossipError) || error instanceof RequestError || !isApplicationRequest(request)) return error;
  const name = request.name === undefined ? request.type : quote(request.name);
  const places = [target && describeTarget(target), to && describeMember(to)].filter(Boolean).join(', ');
  const options = { ...('cause' in error && { cause: error.cause }), temporary: error.temporary };
  const call = `${request.kind ?? 'request'} ${name}${places && ` to ${places}`}`;
  return new GossipError(error.code, `${call}: ${error.message}`, options);
}

function describeTarget({ kind, tag }: CallTarget): string {
  return tag === undefined ? 'a group' : `${kind} ${quote(tag)}`;
}

function describeMember({ id, via, metadata }: Callee): string {
  // A visitor chooses the metadata of a leaf.
  const name = via ? undefined : metadata?.name;
  return typeof name === 'string' && name ? `${quote(shorten(name, NAME_LENGTH_MAX))} (${id})` : id;
}

/** Quotes text, without the characters that could break a log line or control a terminal. */
function quote(text: string): string {
  return JSON.stringify(String(text).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, '\ufffd'));
}
