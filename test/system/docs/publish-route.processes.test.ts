/** The route of the server guide through which a webhook or a serverless function publishes. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { endAll, Program } from '../../support/io/program.js';

afterEach(endAll);

const SECRET = 's'.repeat(32);
const APPLICATION = `
  import { createServer } from 'node:http';
  import { defineMessage } from 'isogossip';
  import { startServer, withShutdown } from 'isogossip/server';
  import { publish } from './publish-route.mjs';

  const server = await startServer();
  const news = await server.channels.subscribe('news');
  news.on(defineMessage('notice'), ({ data }) => console.log('notice', data.text));
  const http = createServer(withShutdown(server, (request, response) => publish(server.channels, request, response)));
  http.listen(0, '127.0.0.1', () => console.log('port', http.address().port));`;

test('the route publishes only valid posts with the secret', { timeout: 60_000 }, async () => {
  // Inside the repository, where `isogossip` is this package.
  const folder = `${ROOT}dist.guide/publish-route/`;
  const route = blocksOf('docs/guide/server.md').find(({ file }) => file === 'publish-route.mjs');
  mkdirSync(folder, { recursive: true });
  writeFileSync(`${folder}publish-route.mjs`, route?.code ?? '');
  writeFileSync(`${folder}application.mjs`, APPLICATION);
  const program = new Program(process.execPath, ['application.mjs'], { PUBLISH_SECRET: SECRET }, folder);
  const url = `http://127.0.0.1:${await program.prints(/^port (\d+)/m)}/publish`;
  const post = async (body: string, headers: Record<string, string> = { authorization: `Bearer ${SECRET}` }) =>
    (await fetch(url, { method: 'POST', body, headers })).status;

  expect(await post('{"text":"no secret"}', {})).toBe(401);
  expect(await post('{"text":"wrong secret"}', { authorization: 'Bearer wrong' })).toBe(401);
  expect(await post(JSON.stringify({ text: 'x'.repeat(65_536) }))).toBe(413);
  for (const body of ['{', 'null', '{"text":1}']) expect(await post(body)).toBe(400);
  expect(await post('{"text":"hello"}')).toBe(204);
  await program.prints(/^notice hello/m);
  expect(program.printed.match(/^notice .*/gm)).toEqual(['notice hello']);
});
