// @ts-check
// A durable store on Postgres: a write beside a prepared `INSERT`, and what loading the store costs a new process.
import { DATABASES } from './capacity/databases.mjs';
import { inScene } from './scene.mjs';

/**
 * @param {{ sizes: number[], writes: number, skipped: string[] }} options
 * @returns {Promise<Record<'entries' | 'writeMs' | 'insertMs' | 'loadMs' | 'heapBytes' | 'rssBytes', number>[]>}
 */
export async function measureDurable({ sizes, writes, skipped }) {
  const { reason, url, start } = DATABASES.Postgres();
  if (!start) {
    skipped.push(`durable: ${reason}`);
    return [];
  }
  return inScene(async (/** @type {{ run: Function, start: Function }} */ scene) => {
    await start(scene);
    const rows = [];
    for (const entries of sizes) {
      const row = { entries };
      for (const command of ['write', 'load']) {
        const replica = await scene.start('durable.mjs', { url, entries, writes }, [process.execPath, '--expose-gc']);
        Object.assign(row, await replica.call(command));
        replica.kill('SIGKILL');
      }
      rows.push(row);
    }
    return rows;
  });
}
