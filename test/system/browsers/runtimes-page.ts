/** Logs in, changes the user and logs out, as a client or a leaf with a compressor. */
import { connect } from '../../../src/client/index.browser.js';
import { deflate } from '../../../src/compressor/deflate.js';
import { createCluster, defineRequest } from '../../../src/index.browser.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';

const sign = defineRequest<string, string>('sign');
const TEXT = 'the quick brown fox '.repeat(6000);

async function visit(kind: 'client' | 'leaf', gateways: string) {
  let bytes = 0;
  class Counting extends WebSocket {
    constructor(url: string) {
      super(url);
      this.addEventListener('message', ({ data }) => {
        bytes += data.byteLength ?? 0;
      });
    }
    override send(data: string | Uint8Array<ArrayBuffer>) {
      bytes += data.length;
      super.send(data);
    }
  }
  const logIn = (user: string) => Reflect.set(document, 'cookie', `user=${user}`);
  const connection = { gateways, WebSocket: Counting };
  const options = { compressor: deflate(), logger: {} };
  logIn('');
  const browser =
    kind === 'client'
      ? connect({ ...connection, ...options })
      : await createCluster({ transport: webSocketTransport(connection), ...options });
  const request = () =>
    'self' in browser ? browser.request(browser.self.via as string, sign, TEXT) : browser.request(sign, TEXT);
  const results = [];
  for (const user of ['', 'ada', 'ben', '', 'ada']) {
    logIn(user);
    const signed = browser.reconnect().then(request);
    results.push(
      await signed.then(
        (text) => text.slice(text.indexOf(TEXT) + TEXT.length),
        ({ code }) => code,
      ),
    );
  }
  await browser.close();
  return { results, bytes };
}

Object.assign(globalThis, { visit });
