/** Without a terminal, the demo runs its script and exits. If it is interrupted, it leaves no process behind. */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { createCluster } from '../../../src/index.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { some } from '../../support/effort.js';

const START = fileURLToPath(new URL('../../../demo/start.mjs', import.meta.url));
/** The story limits each step to 45 s itself, and names the one that failed. That must come first. */
const TEST_MS = 150_000;

function startDemo() {
  const child = spawn(process.execPath, [START], { stdio: ['ignore', 'pipe', 'pipe'] });
  let text = '';
  const watchers = new Set<() => void>();
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (chunk: string) => {
      text += chunk;
      for (const look of [...watchers]) look();
    });
  }
  // 'close' comes when every process that holds the pipes has ended; the members hold pipes of their own.
  const ended = new Promise<number | null>((resolve) => child.on('close', resolve));
  const waitFor = (pattern: RegExp) =>
    new Promise<void>((resolve) => {
      const look = () => pattern.test(text) && watchers.delete(look) && resolve();
      watchers.add(look);
      look();
    });
  return { child, ended, waitFor, text: () => text };
}

const processes = (text: string) => [...text.matchAll(/process (\d+), at/g)].map(([, pid]) => Number(pid));

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

/** Polls, because only a parent is notified when a process exits. */
async function untilGone(pids: readonly number[]): Promise<void> {
  const giveUpMs = performance.now() + 10_000;
  while (pids.some(isAlive) && performance.now() < giveUpMs) await new Promise((resolve) => setTimeout(resolve, 20));
  expect(pids.filter(isAlive)).toEqual([]);
}

test('the story: start, broadcast, kill, suspicion, death, failover, return, end', { timeout: TEST_MS }, async () => {
  const demo = startDemo();
  const code = await demo.ended;
  const text = demo.text();
  expect(code, text).toBe(0);
  const leader = /(\w+) is the leader\./.exec(text)?.[1];
  const successor = /(\w+) has taken over as the leader/.exec(text)?.[1];
  expect(successor, text).not.toBe(leader);
  const inOrder = [
    'All members know each other',
    'Ada broadcasts',
    `${leader} is killed`,
    `suspects ${leader}`,
    `marks ${leader} as dead`,
    'has taken over as the leader',
    `sees ${leader} alive again (was dead)`,
    `${leader} broadcasts "hello number 2"`,
    'all member processes have exited',
  ];
  const places = inOrder.map((part) => text.indexOf(part));
  expect(places, text).toEqual([...places].sort((a, b) => a - b));
  expect(places[0], text).toBeGreaterThan(0);
  expect(text).toContain('Ben received a broadcast from Ada: "hello number 1"');
  for (const name of ['Ada', 'Ben', 'Cleo']) expect(text).toContain(`${name} has left`);
  expect(processes(text)).toHaveLength(4);
  await untilGone(processes(text));
});

test('the end of the story waits for open and reloading tabs', { timeout: TEST_MS }, async () => {
  const demo = startDemo();
  await demo.waitFor(/All members know each other/);
  const url = new URL(/http:\/\/\S+/.exec(demo.text())?.[0] as string);
  const ticket = url.hash.slice(1);
  const headers = { authorization: `Bearer ${ticket}` };
  const response = await fetch(new URL('/visitors', url), { method: 'POST', headers });
  const { name, gateways } = (await response.json()) as { name: string; gateways: string[] };
  const tab = await createCluster({ transport: webSocketTransport({ gateways, ticket }), metadata: { name } });
  await demo.waitFor(/The demo keeps running until the last tab is closed/);
  expect(demo.text()).toMatch(new RegExp(`discovers ${name}, a tab connected via (Ada|Ben)`));

  // What the page does while it is open.
  const watch = () => fetch(new URL('/running', url), { method: 'POST', headers });
  await watch();
  await tab.leave();
  await expect.poll(() => watch().then(demo.text), { timeout: 45_000 }).toContain(`sees that ${name} is leaving`);
  expect(await (await watch()).json()).toEqual(['Ada', 'Ben', 'Cleo']);
  expect(demo.text()).not.toContain('The demo is over');
  expect(await demo.ended, demo.text()).toBe(0);
});

test.each(some(['SIGKILL', 'SIGTERM'] as const))(
  'ended by %s, it leaves no process',
  { timeout: TEST_MS },
  async (signal) => {
    const demo = startDemo();
    await demo.waitFor(/All members know each other/);
    const pids = processes(demo.text());
    expect(pids.length).toBe(3);
    demo.child.kill(signal);
    await demo.ended;
    await untilGone(pids);
  },
);
