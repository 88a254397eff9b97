/** What the demo's page tells a visitor who has killed servers. */
import { expect, test } from 'vitest';
import { adviceFor } from '../../../demo/page/words.js';

const SERVERS = ['Ada', 'Ben', 'Cleo'].map((name) => ({ id: name, name, gateway: name !== 'Cleo' }));

test.each([
  [['Ada', 'Ben', 'Cleo'], false, /^$/],
  [['Ada', 'Cleo'], true, /^$/],
  [['Ada', 'Cleo'], false, /^Nobody leads yet.*all three must run\. Restart Ben\.$/],
  [['Ada'], false, /^Nobody leads: .*two of the three.* Restart Ben and Cleo\.$/],
  [['Cleo'], true, /^No gateway is running\. Restart Ada and Ben\.$/],
  [[], false, /Restart Ada, Ben and Cleo\.$/],
  [undefined, true, /Run npm start again/],
])('advises with %j running, and a leader: %s', (running, hasLeader, advice) => {
  expect(adviceFor(SERVERS, running, hasLeader)).toMatch(advice);
});
