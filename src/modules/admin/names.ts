/** Names members in the doctor's sentences: by address, and by their name and tags where those are known. */
import { shorten } from '../../base/errors.js';
import type { MemberInfo, MemberRef } from './types.js';

/** The length of a name or tag, and how many members and tags a sentence lists. Source: guess, what a person reads. */
export const NAME_CHARS_MAX = 80;
const MEMBERS_MAX = 5;
const TAGS_MAX = 3;
/** Every replica of `startServer` has such a tag, so it tells nothing. */
const OWN_TAG_PREFIX = 'isogossip.';

/** A name or tag is the application's text, and must not pass for a part of the sentence. */
export const quoted = (text: string): string => JSON.stringify(text);

/** Lists the members with these ids. */
export type Names = (ids: readonly string[]) => string;

/** Lists members by address alone. */
export function addressesOf(members: readonly MemberRef[]): Names {
  const addresses = new Map(members.map(({ id, address }) => [id, address]));
  return (ids) => listed(ids.map((id) => addresses.get(id) ?? id));
}

/** Lists members as `"api-1" (10.0.0.7:7946, tag "api")`. A member's own report has its latest address. */
export function namesOf(members: readonly MemberInfo[], reports: readonly MemberRef[]): Names {
  const addresses = addressesOf([...members, ...reports]);
  const byId = new Map(members.map((member) => [member.id, member]));
  return (ids) => listed(ids.map((id) => withName(addresses([id]), byId.get(id))));
}

/** The same with ids in place of addresses, for a finding about an address. */
export function namesByIdOf(members: readonly MemberInfo[]): Names {
  return namesOf(
    members,
    members.map(({ id }) => ({ id, address: id })),
  );
}

/** Whether a member has a name or a tag to show. */
export function isNamed(member: MemberInfo): boolean {
  return withName('', member) !== '';
}

function withName(addressOrId: string, member: MemberInfo | undefined): string {
  const short = (text: string) => quoted(shorten(text, NAME_CHARS_MAX));
  const name = member?.metadata.name;
  const own = member?.tags.filter((tag) => !tag.startsWith(OWN_TAG_PREFIX)) ?? [];
  const tags = own.length > 0 && `${own.length > 1 ? 'tags' : 'tag'} ${listed(own.map(short), TAGS_MAX)}`;
  if (typeof name === 'string' && name) return `${short(name)} (${addressOrId}${tags ? `, ${tags}` : ''})`;
  return tags ? `${addressOrId} (${tags})` : addressOrId;
}

function listed(texts: readonly string[], max = MEMBERS_MAX): string {
  const all = [...new Set(texts)];
  return all.slice(0, max).join(', ') + (all.length > max ? ` and ${all.length - max} more` : '');
}
