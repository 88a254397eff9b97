/** What a server loads at its start. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const PROGRAM = `
  import { startServer } from ${JSON.stringify(new URL('../../dist/server/server.node.js', import.meta.url))};
  await startServer({ env: {}, bind: '127.0.0.1:0', logger: {} });
  process.stdout.write(process.moduleLoadList.join(), () => process.exit());
`;

test("a server starts without loading Node's fetch library", async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', PROGRAM]);
  expect(stdout).toContain('_http_server');
  expect(stdout).not.toContain('undici');
});
