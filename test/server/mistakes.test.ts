/** Environment variables as shells and editors really produce them. */
import { expect, test } from 'vitest';
import { readSeeds } from '../../src/server/environment.node.js';
import { findMistakes } from '../../src/server/mistakes.node.js';
import { startCluster } from '../../src/server/start-cluster.node.js';

test.each([
  [{ ISOGOSSIP_BACKEND: '' }, 'ISOGOSSIP_BACKEND is empty'],
  [{ ISOGOSSIP_BACKEND: ' ""\r' }, 'ISOGOSSIP_BACKEND is empty'],
  [{ isogossip_backend: 'secret' }, 'rename it to ISOGOSSIP_BACKEND'],
  [{ 'ISOGOSSIP_KEY ': 'secret' }, 'rename it to ISOGOSSIP_KEY'],
  [{ isogossip_seeds: 'secret' }, 'the valid variables'],
  [{ '\ufeffISOGOSSIP_JOIN': 'secret' }, 'ISOGOSSIP_JOIN, because a byte order mark'],
  [{ '\ufffd\ufffdI': '' }, 'is UTF-16'],
  [{ ISOGOSSIP_BACKEND: 'file:"secret"' }, 'quotes or a comment'],
  [{ ISOGOSSIP_BACKEND: 'file:secret # for PM2' }, 'quotes or a comment'],
])('%j causes one warning without its value', (environment, text) => {
  const warnings = findMistakes({}, environment);
  expect(warnings).toEqual([expect.stringContaining(text)]);
  expect(warnings[0]).not.toContain('secret');
});

test.each([
  {},
  { ISOGOSSIP_BACKEND: '"file:my apps/c#"' },
  { ISOGOSSIP_BACKEND: "redis://:it's #1@host" },
  { ISOGOSSIP_KEY: 'same', isogossip_key: 'same' },
])('%j causes no warning', (environment) => {
  expect(findMistakes({}, environment)).toEqual([]);
});

test('the option backend is checked instead of its variable', () => {
  const environment = { ISOGOSSIP_BACKEND: '' };
  for (const option of ['file:a', () => 'file:a']) expect(findMistakes({}, environment, option)).toEqual([]);
  expect(findMistakes({}, environment, "file:'a'")).toEqual([expect.stringContaining('option backend contains')]);
});

test.each([
  ['\ufeffISOGOSSIP_KEY', { backend: () => undefined }, /needs a key.*byte order mark/],
  ['isogossip_key', { bind: ':0' }, /without a key.*rename it to ISOGOSSIP_KEY/],
])('the error for a missing key explains %j', async (name, options, message) => {
  await expect(startCluster({ ...options, env: { [name]: 'ab'.repeat(32) } })).rejects.toThrow(message);
});

test('a Valkey URL is refused as a seed', () => {
  expect(() => readSeeds('valkeys://:secret@host')).toThrow('a database is not a seed');
});
