/** A server that has not joined cannot know who is connected. */
import { expect, test } from 'vitest';
import { createChannels } from '../../../src/modules/channel/index.js';
import { code, Harness } from '../../support/cluster-harness.js';

test('count rejects while no seed has responded', async () => {
  const h = new Harness();
  const member = await h.member({ join: 'nobody' });
  const channels = createChannels(member);
  await expect(h.within(channels.count('room'), 20_000)).rejects.toEqual(code('ERR_UNREACHABLE', /no seed/));
});
