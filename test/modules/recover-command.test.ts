import { expect, test } from 'vitest';
import { recoverCommand } from '../../src/modules/recover-command.js';

test.each([
  ['jobs', 'jobs'],
  ['nightly report', "'nightly report'"],
  ["Ada's $HOME", "'Ada'\\''s $HOME'"],
])('the name %s stays one argument in a shell', (name, argument) => {
  expect(recoverCommand(name)).toBe(`isogossip recover ${argument}`);
});
