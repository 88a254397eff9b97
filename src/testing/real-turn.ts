/** Waits for a turn of the real event loop. It uses a message port, which is fast, and which no fake timers replace. */
import { REAL_TIMERS } from '../base/frozen-timers.js';

interface Platform {
  MessageChannel?: typeof MessageChannel;
  process?: { getBuiltinModule?(name: 'worker_threads'): Platform | undefined };
}

/** Resolves after all pending microtasks, and those that they queue. */
export async function realTurn(): Promise<void> {
  const platform = globalThis as Platform;
  // Jest's jsdom environment hides the global.
  const Channel = platform.MessageChannel ?? platform.process?.getBuiltinModule?.('worker_threads')?.MessageChannel;
  if (!Channel) return new Promise((resolve) => REAL_TIMERS.schedule(0, resolve));
  // A new channel each time, because Deno delivers a port's later messages before the microtasks have ended.
  const { port1, port2 } = new Channel();
  await new Promise((resolve) => {
    port1.onmessage = resolve;
    port2.postMessage(0);
  });
  port1.close();
  port2.close();
}
