/** A page that reads streams with `for await`. With `?safari` it first removes what Safari lacks. */
import { clientStreams, connect, defineStream } from '../../../src/client/index.js';

const query = new URLSearchParams(location.search);
if (query.has('safari'))
  for (const name of [Symbol.asyncIterator, 'values']) Reflect.deleteProperty(ReadableStream.prototype, name);

const streams = clientStreams(connect({ gateways: query.getAll('gateway') }));
const numbers = defineStream<string, number>('numbers');

async function read(ending: string): Promise<string> {
  const seen: unknown[] = [];
  try {
    for await (const number of await streams.open(numbers, ending)) {
      seen.push(number);
      if (ending === 'break') break;
    }
  } catch (error) {
    seen.push((error as { code?: string }).code ?? error);
  }
  return seen.join(' ');
}

const results = [await read('return'), await read('throw'), await read('break')];
(document.getElementById('state') as HTMLElement).textContent = results.join('; ');
