/** Seeds and addresses as people type them. No error may show a password. */
import { inspect } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { hidePassword, readAddresses } from '../../src/base/read-options.js';
import { readArgs } from '../../src/cli/args.js';
import { connect as connectCli } from '../../src/cli/connect.js';
import { connect } from '../../src/client/index.js';
import { startCluster, startServer } from '../../src/server/server.node.js';
import { parseAddress } from '../../src/transport/address.js';

test.each([
  ['a:1;b:2; c;', ['a:1', 'b:2', 'c']],
  ['ws://a:1;ws://b/x; srv+ws://c', ['ws://a:1', 'ws://b/x', 'srv+ws://c']],
  ['https://a/b;c=d', ['https://a/b;c=d']],
  ['/gossip;v=1?a=1;b=2', ['/gossip;v=1?a=1;b=2']],
  ['wss://a/gossip?day=1;at=12:30', ['wss://a/gossip?day=1;at=12:30']],
  ['ws://a:1/@x,ws://[::1]:2/@y,ws://c/?to=a:b@c', ['ws://a:1/@x', 'ws://[::1]:2/@y', 'ws://c/?to=a:b@c']],
])('%s is read as its seeds', (text, seeds) => {
  expect(readAddresses(text)).toEqual(seeds);
});

test.each([
  'ws://ada:secret@127.0.0.1:1',
  'wss://secret@127.0.0.1:1',
  'http://ada:secret@127.0.0.1:1',
  'ws://ada:secret,secret;secret secret@127.0.0.1:1',
  'ws://ada:secret/secret#secret@secret@127.0.0.1:1',
  `ws://ada:${'secret'.repeat(300)}@127.0.0.1:1`,
  'ws:/ada:secret@127.0.0.1:1',
  'amqp://:secret@127.0.0.1:1',
  'ada:secret@127.0.0.1:1',
  'amqp://ada:123/secret@127.0.0.1:1',
  'ws://127.0.0.1:99999/gossip?token=secret',
  `ws://ada:123/${'secret'.repeat(300)}@127.0.0.1:1`,
])('no error shows the password in address %#', async (address) => {
  const lines: unknown[] = [];
  const note = (...values: unknown[]) => void lines.push(values);
  const options = { key: 'ab'.repeat(32), logger: { debug: note, info: note, warn: note, error: note } };
  const running = await startCluster({ ...options, bind: '127.0.0.1:0', env: {} });
  onTestFinished(() => running.close());
  const calls: (() => unknown)[] = [startCluster, startServer].flatMap((start) =>
    ['join', 'bind', 'advertise'].flatMap((name) => [
      () => start({ ...options, env: {}, [name]: address }),
      () => start({ ...options, env: { [`ISOGOSSIP_${name.toUpperCase()}`]: address } }),
    ]),
  );
  calls.push(
    () => running.join(address),
    () => connect(address),
    () => readArgs(['member', address]),
    async () => (await connectCli({ join: [address] }, {})).members(),
  );
  for (const call of calls) {
    const error = await (async () => call())().then(
      () => expect.unreachable(String(call)),
      (thrown) => thrown,
    );
    expect(error.code, String(call)).toMatch(/^ERR_/);
    lines.push(error);
  }
  expect(inspect(lines, { depth: 10, maxArrayLength: null })).not.toContain('secret');
});

test('a password is not quoted as an invalid port', () => {
  expect(() => parseAddress('ada:secret@host')).toThrow(/"\*\*\*@host": it must not contain a user name or password$/);
});

test('reading addresses needs no lookbehind, which old Safari lacks', () => {
  expect(`${readAddresses}${hidePassword}`).not.toMatch(/\(\?<[=!]/);
});

test.each(['ws', 'http'])('a failed %s join prints no password or query', async (scheme) => {
  const lines: unknown[] = [];
  const note = (...values: unknown[]) => void lines.push(values);
  const seed = `${scheme}://127.0.0.1:1/secret@127.0.0.1:1/?token=secret`;
  const logger = { debug: note, info: note, warn: note, error: note };
  const cluster = await startCluster({ key: 'ab'.repeat(32), logger, bind: '127.0.0.1:0', join: seed, env: {} });
  onTestFinished(() => cluster.close());
  note(await cluster.join(seed).catch((error) => error), cluster.health());
  const printed = inspect(lines, { depth: 10, maxArrayLength: null });
  expect(printed).toContain(`${scheme}://***@127.0.0.1:1/?***`);
  expect(printed).not.toContain('secret');
});
