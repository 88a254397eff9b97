/**
 * The messages and requests that the page and the server share. A user is `ada@acme`. The channel
 * `acme` has a tenant's presence, and its snapshot is an `Overview`. `acme/general` is one of its rooms,
 * and its snapshot is the history.
 */
import type { Schema } from 'isogossip';
import { defineMessage, defineRequest } from 'isogossip/client';

/** The sender's `key` lets its own tab recognize the message in the history. */
export interface Said {
  key: string;
  text: string;
  /** The server sets these two, whatever the page has sent. */
  name?: string;
  at?: number;
}

export interface Line extends Said {
  user: string;
}

export interface Room {
  id: string;
  name: string;
  /** Only private rooms have an owner. */
  owner: string | null;
  members: string[];
}

export interface Person {
  user: string;
  isAdmin: boolean;
  isBanned: boolean;
}

export interface Overview {
  rooms: Room[];
  people: Person[];
}

export const TEXT_MAX = 1000;
export const NAME_MAX = 30;
export const LINES_MAX = 1000;

export const tenantOf = (user: string): string => user.slice(user.indexOf('@') + 1);

const string = (max: number) => (value: unknown) => typeof value === 'string' && !!value.trim() && value.length <= max;
const boolean = (value: unknown) => typeof value === 'boolean';
const optional = (check: (value: unknown) => boolean) => (value: unknown) => value === undefined || check(value);
const id = string(100);

/** A minimal Standard Schema. Your application can pass those of Zod, Valibot or ArkType. */
function object<T>(fields: Record<keyof NoInfer<T>, (value: unknown) => boolean>): Schema<T> {
  const validate = (value: unknown) => {
    const given = Object(value);
    const invalid = Object.keys({ ...fields, ...given }).find(
      (name) => !Object.hasOwn(fields, name) || !fields[name as keyof T](given[name]),
    );
    return invalid === undefined ? { value: value as T } : { issues: [{ message: 'is invalid', path: [invalid] }] };
  };
  return { '~standard': { version: 1, vendor: 'chat', validate } };
}

type Invitation = { room: string; guest: string; isInvited: boolean };
type Ban = { target: string; isBanned: boolean };

export const chat = defineMessage(
  'chat',
  object<Said>({ key: id, text: string(TEXT_MAX), name: optional(string(100)), at: optional(Number.isFinite) }),
);
/** The rooms or people of a tenant have changed. */
export const changed = defineMessage<null>('changed');

export const createRoom = defineRequest<{ name: string }, string>('rooms.create', {
  request: object({ name: string(NAME_MAX) }),
});
export const invite = defineRequest<Invitation, void>('rooms.invite', {
  request: object({ room: id, guest: id, isInvited: boolean }),
});
export const ban = defineRequest<Ban, void>('ban', { request: object({ target: id, isBanned: boolean }) });
