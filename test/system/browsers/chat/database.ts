/**
 * The database: a folder that all servers share. Each table is a file to which rows are
 * appended, and each query reads the whole file.
 */
import { randomUUID } from 'node:crypto';
import { appendFile, mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { LINES_MAX, type Line, type Overview, type Room, tenantOf } from './messages.js';
import { ADMINS, USERS } from './users.js';

const FOLDER = process.env.CHAT_DATA || 'dist.chat';
const fileOf = (table: string) => join(FOLDER, `${encodeURIComponent(table)}.jsonl`);

async function append(table: string, key: string, value: unknown): Promise<void> {
  await mkdir(FOLDER, { recursive: true, mode: 0o700 });
  await appendFile(fileOf(table), `${JSON.stringify([key, value])}\n`);
}

/** Of several rows with one key, the first or the last counts. */
async function read<T>(table: string, keep: 'first' | 'last' = 'last'): Promise<Map<string, T>> {
  const text = await readFile(fileOf(table), 'utf8').catch((error) => {
    if (error.code === 'ENOENT') return '';
    throw error;
  });
  const rows = new Map<string, T>();
  // Another server may still be writing what follows the last line break.
  for (const line of text.split('\n').slice(0, -1)) {
    const [key, value] = JSON.parse(line);
    if (keep === 'last' || !rows.has(key)) rows.set(key, value);
  }
  return rows;
}

const usersOf = (tenant: string) => USERS.filter((user) => tenantOf(user) === tenant);

async function roomsOf(user: string): Promise<Room[]> {
  const tenant = tenantOf(user);
  const everyone = usersOf(tenant);
  const [created, invited] = await Promise.all([read<{ name: string; owner: string }>('rooms'), read('invites')]);
  return [
    ...['general', 'random'].map((name) => ({ id: `${tenant}/${name}`, name, owner: null, members: everyone })),
    ...Array.from(created, ([id, { name, owner }]) => {
      const members = everyone.filter((one) => one === owner || invited.get(`${one} ${id}`));
      return { id, name, owner, members };
    }),
  ].filter(({ members }) => members.includes(user));
}

export async function overview(user: string): Promise<Overview> {
  const [rooms, bans] = await Promise.all([roomsOf(user), read('bans')]);
  const people = usersOf(tenantOf(user)).map((one) => ({
    user: one,
    isAdmin: isAdmin(one),
    isBanned: !!bans.get(one),
  }));
  return { rooms, people };
}

export async function createRoom(owner: string, name: string): Promise<string> {
  const id = `${tenantOf(owner)}/${randomUUID()}`;
  await append('rooms', id, { name: name.trim(), owner });
  return id;
}

export const isAdmin = (user: string) => ADMINS.includes(user);
export const isColleague = (user: string, other: string) => other !== user && usersOf(tenantOf(user)).includes(other);

export const isMember = async (user: string, room: string) => (await roomsOf(user)).some(({ id }) => id === room);
export const isOwner = async (user: string, room: string) =>
  (await roomsOf(user)).some(({ id, owner }) => id === room && owner === user);
export const setInvited = (user: string, room: string, isInvited: boolean) =>
  append('invites', `${user} ${room}`, isInvited);

export const isBanned = async (user: string) => (await read('bans')).get(user) === true;
export const setBanned = (user: string, isBanned: boolean) => append('bans', user, isBanned);

/** In SQL: `INSERT … ON CONFLICT (id) DO NOTHING`. */
export const saveOnce = (id: string, room: string, line: Line) => append(`messages/${room}`, id, line);
export const history = async (room: string) =>
  [...(await read<Line>(`messages/${room}`, 'first')).values()].slice(-LINES_MAX);
