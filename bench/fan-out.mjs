// What it takes a gateway to tell thousands of leaves something, beside a plain server of `ws` in the same process; the two take turns.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { bundled, start } from './leaves.mjs';
import { median } from './statistics.mjs';

/** Messages that are sent in one turn of the event loop. */
const TOGETHER = [1, 10];

/** @returns rows `{ kind, receivers, messages, cpuMs, ratio }`: processor time of the server; `ratio`: that of `ws` by it, in the same round. */
export async function measureFanOut({ receivers, rounds, root, onProgress }) {
  onProgress(`fan-out: ${receivers} leaves at a gateway, and as many clients of ws`);
  const scratch = await bundled(root, ['fan-out-server', 'fan-out-clients', 'leaves-clients']);
  const children = [];
  const run = (program, ...args) => {
    const one = start([process.execPath, join(scratch, `${program}.mjs`), ...args], root);
    children.push(one.child);
    return one;
  };
  const stop = () => {
    for (const child of children) child.kill('SIGKILL');
  };
  process.once('exit', stop);
  try {
    const server = run('fan-out-server');
    const urls = await server.line();
    await run('leaves-clients', urls.gateway, String(receivers)).line();
    await run('fan-out-clients', urls.ws, String(receivers)).line();
    // Leaves enter the gateway's member table at a limited rate.
    for (let tries = 0; tries < 600 && (await server.ask('gateway 0')).receivers < receivers; tries++) await sleep(50);
    const rows = [];
    for (const messages of TOGETHER) {
      const taken = { gateway: [], ws: [] };
      // The first round is the compiler's.
      for (let round = 0; round <= rounds; round++) {
        for (const kind of ['gateway', 'ws']) {
          // The receivers read what they got.
          await sleep(100 * messages);
          const { cpuMs, receivers: reached } = await server.ask(`${kind} ${messages}`);
          if (reached !== receivers) throw new Error(`${reached} of ${receivers} are connected to ${kind}`);
          if (round > 0) taken[kind].push(cpuMs);
        }
      }
      const ratio = median(taken.ws.map((cpuMs, i) => cpuMs / taken.gateway[i]));
      rows.push({ kind: 'isogossip', receivers, messages, cpuMs: median(taken.gateway), ratio });
      rows.push({ kind: 'ws', receivers, messages, cpuMs: median(taken.ws), ratio: 1 });
    }
    return rows;
  } catch (error) {
    return [{ kind: 'isogossip', error: error.message }];
  } finally {
    stop();
    process.off('exit', stop);
  }
}
