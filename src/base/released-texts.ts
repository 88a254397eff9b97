/**
 * Versions up to 0.3.0 send no {@link Reason}, and recognize some by their English text. This file reads the texts of
 * those peers, and words ours for them. The patterns match whole released texts, so that an application's do not.
 */
import type { HealthReason } from './health-reason.js';
import * as REASON from './reasons.js';

/** Old leaves look for "id is in use" and "ticket expires". */
export const ID_IN_USE_TEXT = 'the requested id is in use by another leaf';
export const RENEWAL_TEXT = 'the ticket expires soon';
/** Old members look for "clock is too far". */
export const CLOCK_AHEAD_TEXT = "the joiner's clock is too far ahead";
export const CLOCK_BEHIND_TEXT = "the joiner's clock is too far behind";

/** Old clients look for "channelsMax". */
export function channelsFullText(max: number): string {
  return `a connection may have ${max} subscriptions (the gateway's limits.channelsMax)`;
}

/** Invisible. It breaks the phrases that old peers look for. */
const WORD_JOINER = '\u2060';

/** Words a text so that old peers find the reason in it, and no other. */
export function wordForOldPeers(text: string, reason: REASON.Reason): string {
  if (reason === REASON.TEMPORARY || reason === REASON.DISCONNECTED) return `${text} (temporary)`;
  if (reason !== REASON.OTHER) return text;
  return text.replace(/\(temporary\)|id is(?= in use)|clock is(?= too far)/g, `$&${WORD_JOINER}`);
}

/** Restores an application's text after {@link wordForOldPeers}. */
export function plainText(text: string): string {
  return text.replaceAll(WORD_JOINER, '');
}

/** The reason for which an old gateway has refused or ended a connection. */
export function reasonOfOldGateway(text: string): REASON.Reason {
  if (/^the server disconnected this connection( \(temporary\))?$/.test(text)) return REASON.DISCONNECTED;
  if (
    /^(authorization failed|not admitted within \d+ ms|the user has too many connections; .*) \(temporary\)$/.test(text)
  )
    return REASON.TEMPORARY;
  if (text === ID_IN_USE_TEXT || text.startsWith('its id is in use, and it has not')) return REASON.ID_IN_USE;
  return text === RENEWAL_TEXT ? REASON.RENEWAL : REASON.OTHER;
}

/** The reason of a gateway's own `ERR_OVERLOADED` that has no number. */
export function reasonOfOldOverload(text: string): REASON.Reason {
  if (text.includes('channelsMax')) return REASON.CHANNELS_FULL;
  return text.includes('presence entries') ? REASON.PRESENCE_FULL : REASON.OTHER;
}

/** The reason for which an old member has refused a join. */
export function reasonOfOldMember(text: string): REASON.Reason {
  return text === CLOCK_AHEAD_TEXT || text === 'its clock is too far ahead' ? REASON.WRONG_CLOCK : REASON.OTHER;
}

/** Whether a connection has closed as it does at a gateway of 0.1.0, which takes a client for a leaf. */
export function isGatewayWithoutClients(closeText: string): boolean {
  return /^closed with \d+, the first packet must be /.test(closeText);
}

/** The kind of an entry of `health().reasons` of a member up to 0.4.0, which reports only the text. */
export function healthReasonOfOldMember(text: string): HealthReason {
  const counter = /^dropped: ([\w.]+)/.exec(text)?.[1];
  if (counter) return { kind: 'dropped', name: counter, text };
  if (/^(authorize|authorizeChannel|policy|schema of .*) failed/.test(text)) return { kind: 'callback', text };
  const name = /^\w+ "([^"]*)": /.exec(text)?.[1];
  if (name !== undefined) return { kind: 'module', name, text };
  if (/^the (seed|member at) .* another key/.test(text)) return { kind: 'key', text };
  const isOfSeed = /^(could not join through the seed|waiting for the other seeds) /.test(text);
  return { kind: isOfSeed ? 'seed' : 'problem', text };
}
