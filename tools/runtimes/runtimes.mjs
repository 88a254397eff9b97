/**
 * Every runtime in which the contracts run, in the order of the matrix. `run(bundles, { name, deadlineMs, gateways })`
 * resolves to the runtime's report, or rejects with the reason why there is none.
 */
import { chromium, firefox, webkit } from './browsers.mjs';
import { bun, deno, ownNode } from './processes.mjs';
import { workerd } from './workerd.mjs';

export const runtimes = [
  { name: 'node', title: 'Node', from: 'npm', run: ownNode },
  { name: 'deno', title: 'Deno', from: 'npm', run: deno },
  { name: 'bun', title: 'Bun', from: 'npm', run: bun },
  { name: 'workerd', title: 'workerd', from: 'npm', run: workerd },
  { name: 'chromium', title: 'Chromium', from: 'apt', run: chromium },
  { name: 'firefox', title: 'Firefox', from: 'apt', run: firefox },
  { name: 'webkit', title: 'WebKit', from: 'apt', run: webkit },
];
