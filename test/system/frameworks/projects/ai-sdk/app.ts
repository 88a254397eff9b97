/** The `app.ts` of the AI SDK's page. Chats are files, and the mock model answers "WORD COUNT" with numbered words. */
import { readFile, rename, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { MockLanguageModelV3 } from 'ai/test';
import type { SavedChat } from './chat-types.ts';

export const authorize = () => ({ user: 'ada' });

export const chats = {
  get: (key: string): Promise<SavedChat | undefined> =>
    readFile(encodeURIComponent(key), 'utf8').then(JSON.parse, () => undefined),
  async set(key: string, chat: SavedChat) {
    const draft = crypto.randomUUID();
    await sleep(100);
    await writeFile(draft, JSON.stringify(chat));
    await rename(draft, encodeURIComponent(key));
    if (!chat.answerId) console.log(`saved ${JSON.parse(key)[1]}`);
  },
};

export const http = createServer(async ({ url }, response) => {
  const isScript = url === '/chat-page.js';
  response.setHeader('content-type', isScript ? 'text/javascript' : 'text/html');
  response.end(
    isScript
      ? await readFile('chat-page.js')
      : '<div id="root"></div><script type="module" src="/chat-page.js"></script>',
  );
}).listen(Number(process.env.PORT), '127.0.0.1');

export const model = new MockLanguageModelV3({
  async doStream({ prompt, abortSignal: signal }) {
    const [, word, count] = /(\w+) (\d+)/.exec(JSON.stringify(prompt.at(-1))) ?? [];
    console.log(`started ${word}`);
    const stream = new ReadableStream({
      async start(controller) {
        controller.enqueue({ type: 'text-start', id: 'text' });
        for (let at = 0; at < Number(count); at++) {
          // Only the last hundred are slow, so that a replay can be long.
          if (word === 'endless' || Number(count) - at <= 100) await sleep(30);
          signal?.throwIfAborted();
          controller.enqueue({ type: 'text-delta', id: 'text', delta: `${word}${at} ` });
        }
        controller.enqueue({ type: 'text-end', id: 'text' });
        controller.enqueue({
          type: 'finish',
          finishReason: { unified: 'stop' },
          usage: { inputTokens: {}, outputTokens: {} },
        });
        controller.close();
      },
    });
    return { stream };
  },
});
