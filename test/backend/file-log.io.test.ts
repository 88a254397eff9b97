import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { FileLog } from '../../src/backend/file-log.node.js';

test('a trim deletes drafts, and a paused writer starts again', async () => {
  const root = mkdtempSync(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const folder = join(root, 'cluster/log');
  const log = new FileLog(folder);
  const paused = log.append(Buffer.from('paused'));
  const id = crypto.randomUUID();
  for (const name of ['1', '2', `drafts/1.${id}.tmp`]) writeFileSync(join(folder, name), `${id}\nother`);
  expect(readdirSync(join(folder, 'drafts'))).toHaveLength(2);
  new FileLog(folder).trim({ number: 2, id });
  // Windows may list the paused writer's deleted draft until it is closed.
  const drafts = readdirSync(join(folder, 'drafts'));
  expect(process.platform === 'win32' ? drafts.filter((name) => name.includes(id)) : drafts).toEqual([]);
  await paused;
  expect(log.read(undefined).items.map(({ bytes }) => String(bytes))).toEqual(['other', 'paused']);
  expect(readdirSync(folder, { recursive: true }).sort()).toEqual(['2', '3', 'drafts']);
});
