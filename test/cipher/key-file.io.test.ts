/** The public reader of key files: encodings, errors, and rotation while a member runs. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { parseKeys, readKeyFile, watchKeyFile } from '../../src/cipher/key-file.node.js';
import { readKeyVariables } from '../../src/server/environment.node.js';

const folder = mkdtempSync(join(tmpdir(), 'key-file-'));
afterAll(() => rmSync(folder, { recursive: true }));

let files = 0;
function save(content: string | Uint8Array, path = join(folder, `keys-${++files}`)): string {
  writeFileSync(path, content);
  return path;
}

const [A, B] = ['a1'.repeat(32), '0B'.repeat(16)];
const KEYS = [new Uint8Array(32).fill(0xa1), new Uint8Array(16).fill(0x0b)];

test.each([
  ['UTF-8', `${A}\n${B}\n`],
  ['a byte-order mark and CRLF', `\uFEFF${A}\r\n\r\n ${B} \r\n`],
  ['spaces and tabs', `${A} \t${B}`],
  ['commas', `${A}, ${B},\n`],
  ['an escaped line break', `${A}\\n${B}`],
  ['CR line endings', `${A}\r${B}`],
  ['UTF-16', Buffer.from(`\uFEFF${A}\r\n${B}\r\n`, 'utf16le')],
  ['big-endian UTF-16', Buffer.from(`\uFEFF${A}\n${B}`, 'utf16le').swap16()],
])('reads a key file saved with %s', (_name, content) => {
  expect(readKeyFile(save(content))).toEqual(KEYS);
});

test('errors name the file and line, never the key', () => {
  const path = save(`${A}\n${B}\n`);
  expect(() => readKeyFile(path, { cipher: 'secretbox' })).toThrow(
    /^key file .*keys-\d+, line 2: it has 32 digits; a key for secretbox has 64 hexadecimal digits$/,
  );
  expect(() => readKeyFile(join(folder, 'missing'))).toThrow('cannot be read (ENOENT');
  expect(() => parseKeys(undefined as never, { source: 'CLUSTER_KEY' })).toThrow('CLUSTER_KEY: expected a string');
  expect(() => parseKeys('\n')).toThrow('there is no key');
});

test('two short keys on one line stay two keys', () => {
  expect(parseKeys(`${B} ${'0c'.repeat(16)}`)).toEqual([KEYS[1], new Uint8Array(16).fill(0x0c)]);
  expect(() => parseKeys(`${B} 0c`)).toThrow('keys, key 2: it has 2 digits');
  expect(() => parseKeys(A + B)).toThrow('96 digits, like two keys without a line break');
});

test.each([16, 24, 32])('a key of %i bytes in base64 is named, and not shown', (length) => {
  const bytes = Buffer.from(Array.from({ length }, (_, at) => 255 - 7 * at));
  for (const key of [bytes.toString('base64'), bytes.toString('base64url')]) {
    expect(() => readKeyVariables({ ISOGOSSIP_KEY: key })).toThrow(/^ISOGOSSIP_KEY: it looks like base64; convert/);
    expect(() => readKeyFile(key)).toThrow(/^key file: it looks like a key;/);
  }
});

test('a reload refuses two keys that cat has joined', { timeout: 30_000 }, async () => {
  const [C, D] = ['0c'.repeat(16), '0d'.repeat(16)];
  const path = save(B);
  const [onKeys, onError] = [vi.fn(), vi.fn()];
  onTestFinished(watchKeyFile(path, onKeys, { onError }));
  const change = async (content: string, callback: typeof onKeys, calls: number) => {
    save(content, path);
    await vi.waitFor(() => expect(callback.mock.calls.length).toBeGreaterThanOrEqual(calls), 8000);
  };
  await change(B + C, onError, 1);
  await change(`${B}\n${C}`, onKeys, 1);
  await change(D + C, onError, 2);
  expect(onError).toHaveBeenLastCalledWith(expect.objectContaining({ message: expect.stringMatching(/line break/) }));
  expect(onError).toHaveBeenCalledTimes(2);
  // The retry after an error and the watcher can both load the corrected file.
  for (const [keys] of onKeys.mock.calls) expect(keys).toEqual(parseKeys(`${B}\n${C}`));
});

test('a failed rotation is reported once and retried', { timeout: 20_000 }, async () => {
  const path = save(A);
  const printed = vi.spyOn(console, 'error').mockImplementation(() => {});
  const onKeys = vi.fn().mockRejectedValueOnce(new Error('busy')).mockRejectedValueOnce(new Error('busy'));
  const onError = vi.fn().mockRejectedValue(new Error('the logger failed'));
  onTestFinished(watchKeyFile(path, onKeys, { onError }));
  onTestFinished(() => printed.mockRestore());
  // The watcher reads the file's first state asynchronously, so one early write could be missed.
  await vi.waitFor(
    () => {
      if (onKeys.mock.calls.length === 0) save(`${A}\n${B}\n`, path);
      expect(onKeys).toHaveBeenCalled();
    },
    { timeout: 5000, interval: 100 },
  );
  await vi.waitFor(() => expect(onKeys).toHaveResolvedTimes(1), 10_000);
  expect(onKeys).toHaveBeenLastCalledWith(KEYS);
  expect(onError.mock.calls).toEqual([[new Error('busy')]]);
  expect(printed.mock.calls).toEqual([[expect.stringContaining('the logger failed')]]);
});

test('many watchers of one file cause no warning', () => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warned.mockRestore());
  const path = save(A);
  for (let i = 0; i < 20; i++) onTestFinished(watchKeyFile(path, () => {}));
  expect(warned).not.toHaveBeenCalled();
});
