/** Options as people type and paste them. They work like clean input, or give an error that names the option, the value and the fix. */
import { describe, expect, test } from 'vitest';
import { checkPath, type Kinds, readAddresses, readOptions } from '../../src/base/read-options.js';

interface Options {
  tag?: string;
  tags?: readonly string[];
  reliable?: boolean;
  timeoutMs?: number;
  bearerToken?: string;
  advertise?: string;
  listen?: () => void;
  signal?: AbortSignal;
}

const KINDS: Kinds<Options> = {
  tag: 'text',
  tags: 'texts',
  reliable: 'flag',
  timeoutMs: 'positive',
  bearerToken: 'text',
  advertise: 'address',
  listen: 'function',
  signal: 'signal',
};

const read = (options: unknown, group?: string) => readOptions(options as Options, KINDS, group);

test('reads given options, and ignores undefined and null', () => {
  const { signal } = new AbortController();
  const listen = () => {};
  const all = {
    tag: 'web',
    tags: ['a'],
    reliable: false,
    timeoutMs: 1,
    bearerToken: '',
    advertise: 'a:1',
    listen,
    signal,
  };
  expect(read(all)).toEqual(all);
  expect(read({ tag: undefined, tags: null, other: undefined, timeoutMs: 0.5 })).toEqual({ timeoutMs: 0.5 });
  for (const nothing of [undefined, null, {}]) expect(read(nothing)).toEqual({});
  class Settings {
    get tag() {
      return 'web';
    }
  }
  expect(read(new Settings())).toEqual({ tag: 'web' });
});

test('trims an address, and converts a URL to text', () => {
  for (const typed of [' a:1', 'a:1\r\n', '\uFEFFa:1', 'a:1\u00A0'])
    expect(read({ advertise: typed })).toEqual({ advertise: 'a:1' });
  expect(read({ advertise: new URL('wss://a/b') })).toEqual({ advertise: 'wss://a/b' });
});

describe('an error names the option, the value and the fix', () => {
  test.each([
    [{ timeout: 5 }, 'option timeout is unknown; did you mean timeoutMs? Valid names: tag, tags, reliable, timeoutMs'],
    [{ token: 'x' }, 'option token is unknown; did you mean bearerToken?'],
    [{ advertize: 'x' }, 'option advertize is unknown; did you mean advertise?'],
    [{ TAG: 'x' }, 'option TAG is unknown; did you mean tag?'],
    [{ x: 1 }, 'option x is unknown; valid names: tag, tags, reliable'],
    [{ timeoutMs: '500' }, 'option timeoutMs is the string "500"; it must be a number above 0'],
    [{ timeoutMs: Number.NaN }, 'option timeoutMs is NaN; it must be a number above 0'],
    [{ tag: 7 }, 'option tag is 7; it must be a string'],
    [{ tags: 'web' }, 'option tags is the string "web"; it must be an array of strings'],
    [{ reliable: 'yes' }, 'option reliable is the string "yes"; it must be true or false'],
    [{ listen: {} }, 'option listen is an object (Object); it must be a function'],
    [{ advertise: ' ' }, 'option advertise is the string " "; it must be an address'],
    [{ advertise: 8000 }, 'option advertise is 8000; it must be an address'],
    [{ signal: new AbortController() }, 'option signal is an object (AbortController); it must be an AbortSignal'],
    ['web', 'the options argument is the string "web"; it must be an object'],
  ])('%j', (options, message) => {
    const error = { code: 'ERR_OPTION', message: expect.stringContaining(message) };
    expect(() => read(options)).toThrow(expect.objectContaining(error));
  });

  test('the group prefixes the name', () => {
    expect(() => read({ timeoutMs: '1' }, 'limits.')).toThrow('option limits.timeoutMs is the string "1"');
    expect(() => read(1, 'limits.')).toThrow('option limits is 1; it must be an object');
  });
});

test.each([
  ['a:1', ['a:1']],
  [' a:1\r\n', ['a:1']],
  ['\uFEFFa:1', ['a:1']],
  ['a:1,b:2', ['a:1', 'b:2']],
  ['a:1, b:2,', ['a:1', 'b:2']],
  ['a:1\nb:2\n', ['a:1', 'b:2']],
  ['a:1 b:2', ['a:1', 'b:2']],
  ['a,srv+b,[::1]:3', ['a', 'srv+b', '[::1]:3']],
  [
    ['a:1', ' b:2', ''],
    ['a:1', 'b:2'],
  ],
  ['', []],
  [[], []],
  ['http://a/gossip,http://b/gossip', ['http://a/gossip', 'http://b/gossip']],
  ['http://a/gossip, b:2', ['http://a/gossip', 'b:2']],
  ['http://a/gossip,b:2', ['http://a/gossip', 'b:2']],
  ['https://a/b,c/d,e', ['https://a/b,c/d,e']],
  // A member with several transports has an address of this form.
  ['10.0.0.1:8000 https://a/gossip wss://a/gossip', ['10.0.0.1:8000 https://a/gossip wss://a/gossip']],
  ['10.0.0.1:8000 wss://a/,10.0.0.2:8000 wss://b/', ['10.0.0.1:8000 wss://a/', '10.0.0.2:8000 wss://b/']],
  [new URL('wss://a/b'), ['wss://a/b']],
] as const)('addresses %j', (given, wanted) => {
  expect(readAddresses(given)).toEqual(wanted);
});

test('rejects only paths that need shell expansion', () => {
  for (const path of ['~/a', '~ada/a', '$HOME/a', `\${HOME}/a`, '%APPDATA%\\a', 'file:///a'])
    expect(() => checkPath('option path', path), path).toThrow(`pass the full path, or ./${path}`);
  for (const path of ['a', '/a/~/b', './~/a', '~a', '$a', 'C:\\a', 'a file: b/c']) checkPath('option path', path);
});
