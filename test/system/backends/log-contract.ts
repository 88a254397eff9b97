/** The part of the adapters' contract that concerns logs. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { type Database, TRIM_ITEMS } from '../../../src/backend/backend.js';
import { LOG_PAGE, type LogItem } from '../../../src/modules/backend-logs.js';
import { connect, newName, type Running } from './kinds.js';

const textOf = ({ bytes }: LogItem) => Buffer.from(bytes).toString();
const itemsOf = async (database: Database, name = 'log') => (await database.readLog(name, undefined)).items;
const upTo = (length: number) => Array.from({ length }, (_, i) => i + 1);

export function testLogs(server: () => Running, oddNames: readonly string[]): void {
  test('each cluster and name has its own log', async () => {
    const [database, other] = [await connect(server().url), await connect(server().url)];
    for (const [i, name] of oddNames.entries()) await database.appendLog(name, Buffer.from(`${i}`));
    for (const [i, name] of oddNames.entries()) expect((await itemsOf(database, name)).map(textOf)).toEqual([`${i}`]);
    const nowMs = expect.closeTo(Date.now(), -4.5);
    expect(await other.readLog('a', undefined)).toMatchObject({ nowMs, continues: false, items: [], hasMore: false });
  });

  test('a reader that trims misses no concurrent append', async () => {
    const cluster = newName();
    const reader = await connect(server().url, cluster);
    let writing = 4;
    const write = async (writer: number) => {
      const database = await connect(server().url, cluster);
      for (const n of upTo(25)) await database.appendLog('log', Buffer.from(`${writer} ${n}`));
    };
    const seen: LogItem[] = [];
    const read = async () => {
      for (let isLast = false; !isLast;) {
        isLast = writing === 0;
        seen.push(...(await reader.readLog('log', seen.at(-1))).items);
        for (const last of seen.slice(-1)) await reader.trimLog('log', last);
      }
    };
    await Promise.all([read(), ...upTo(writing).map((writer) => write(writer).finally(() => writing--))]);
    expect(seen.map(({ number }) => number)).toEqual(upTo(100));
    expect(new Set(seen.map(textOf)).size).toBe(100);
  });

  test('a long log is read and trimmed in pieces', async () => {
    const database = await connect(server().url);
    for (const _ of upTo(LOG_PAGE.items / 50 + 1))
      await Promise.all(upTo(50).map(() => database.appendLog('log', new Uint8Array())));
    const first = await database.readLog('log', undefined);
    expect([first.items.length, first.continues, first.hasMore]).toEqual([LOG_PAGE.items, false, true]);
    const second = await database.readLog('log', first.items.at(-1));
    expect([second.items.length, second.continues, second.hasMore]).toEqual([50, true, false]);

    const kept = second.items[1] as LogItem;
    expect(await database.trimLog('log', kept)).toBe(true);
    const again = await database.readLog('log', first.items[0]);
    expect([again.continues, again.items[0]?.number]).toEqual([false, TRIM_ITEMS + 1]);
    while (await database.trimLog('log', kept));
    expect(await itemsOf(database)).toEqual(second.items.slice(1));
  });

  test('a page ends with the item that fills it', async () => {
    const database = await connect(server().url);
    const large = randomBytes(2 * LOG_PAGE.bytes).subarray(1);
    for (const bytes of [Buffer.from('a'), large, Buffer.from('b')]) await database.appendLog('log', bytes);
    const { items, hasMore } = await database.readLog('log', undefined);
    expect([items.map(({ bytes }) => large.equals(bytes)), hasMore]).toEqual([[false, true], true]);
  });

  test('a position of a lost log neither continues nor trims', async () => {
    const database = await connect(server().url);
    for (const text of 'ab') await database.appendLog('log', Buffer.from(text));
    const old = (await itemsOf(database))[1] as LogItem;
    await server().empty();
    for (const text of 'xyz') await database.appendLog('log', Buffer.from(text));
    expect(await database.trimLog('log', old)).toBe(false);
    const { continues, items } = await database.readLog('log', old);
    expect([continues, items[0]?.number, items.map(textOf)]).toEqual([false, 1, [...'xyz']]);
  });
}
