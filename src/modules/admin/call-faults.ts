/** Turns the failed calls that members report into findings and notes. */
import type { MissingTarget } from '../../cluster/messaging/call-stats.js';
import type { CallFaults, Report } from './calls.js';
import { groupBy, namesOf } from './status.js';
import type { Finding } from './types.js';

const NOTES_MAX = 10;

/** A name or tag is the application's text, and must not pass for a part of the sentence. */
const quoted = (text: string): string => JSON.stringify(text);

/** One finding for each role or ring whose callers find no member, or no handler. */
export function unservedRoles(reports: readonly Report[]): Finding[] {
  const all = reports.flatMap((by) => (by.callFaults?.missing ?? []).map((target) => ({ ...target, by })));
  return groupBy(all, ({ kind, tag = '', code }) => `${kind} ${code} ${tag}`).map((group) => {
    const [target] = group;
    const callers = group.map(({ by }) => by);
    const faults = target.by.callFaults as CallFaults;
    const to = target.tag === undefined ? 'a group without a tag' : `the ${target.kind} ${quoted(target.tag)}`;
    const lacking = target.code === 'ERR_NO_HANDLER' ? 'handler' : 'member';
    const calls = `the last ten calls of ${namesOfCallers(callers)} to ${to}`;
    return {
      code: 'role-unserved',
      members: callers.map(({ id }) => id),
      message: `${calls} found no ${lacking}, most recently for request ${quoted(target.request)}; ${tagsText(faults)}`,
      fix: fixOf(target, faults),
    };
  });
}

function tagsText({ tags, tagCount }: CallFaults): string {
  if (tagCount === 0) return 'no live server has a tag';
  const more = tagCount > tags.length ? ` and ${tagCount - tags.length} more` : '';
  return `the live servers have the tags ${tags.map(quoted).join(', ')}${more}`;
}

function fixOf({ kind, tag, code }: MissingTarget, { tags }: CallFaults): string {
  if (code === 'ERR_NO_HANDLER') return "correct the request's name, or register its handler on those members";
  if (tag !== undefined && !tags.includes(tag))
    return 'correct the tag at the caller or at the workers, or start a member that has it';
  return kind === 'ring'
    ? 'keep the ring open on the members that have the tag'
    : "check the group's option where, or start another member: a group does not call its own member";
}

/** Other requests that mostly fail. They are no findings, because a visitor can cause them. */
export function failingRequestNotes(reports: readonly Report[]): string[] {
  const all = reports.flatMap((by) => (by.callFaults?.failing ?? []).map((failing) => ({ ...failing, by })));
  const notes = groupBy(all, ({ request, code }) => `${code} ${request}`).map((group) => {
    const [{ request, code }] = group;
    const sum = (field: 'calls' | 'failures') => group.reduce((total, one) => total + one[field], 0);
    const calls = `the last ${sum('calls')} calls of ${namesOfCallers(group.map(({ by }) => by))}`;
    return `request ${quoted(request)} failed in ${sum('failures')} of ${calls}, mostly with ${code}`;
  });
  const more = notes.length > NOTES_MAX ? [`${notes.length - NOTES_MAX} more requests mostly fail`] : [];
  return [...notes.slice(0, NOTES_MAX), ...more];
}

function namesOfCallers(callers: readonly Report[]): string {
  const named = callers.map(({ id, address, callFaults }) => ({
    id,
    address: callFaults?.name ? `${quoted(callFaults.name)} (${address})` : address,
  }));
  return namesOf(named)(named.map(({ id }) => id));
}
