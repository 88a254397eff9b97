/** Waits for a turn of the real event loop. It uses a message port, which is fast, and which no fake timers replace. */
import { REAL_TIMERS } from '../base/frozen-timers.js';

interface Platform {
  Deno?: object;
  MessageChannel?: typeof MessageChannel;
  process?: { nextTick?(run: () => void): void; getBuiltinModule?(name: 'worker_threads'): Platform | undefined };
}

const platform = globalThis as Platform;
/** Deno may deliver a port's message before the microtasks have ended. This is taken before a test replaces it. */
const denoNextTick = platform.Deno && platform.process?.nextTick;

/** Resolves after all pending microtasks, and those that they queue. */
export async function realTurn(): Promise<void> {
  // Jest's jsdom environment hides the global.
  const Channel = platform.MessageChannel ?? platform.process?.getBuiltinModule?.('worker_threads')?.MessageChannel;
  if (!Channel) return new Promise((resolve) => REAL_TIMERS.schedule(0, resolve));
  const { port1, port2 } = new Channel();
  await new Promise((resolve) => {
    port1.onmessage = resolve;
    port2.postMessage(0);
  });
  port1.close();
  port2.close();
  if (denoNextTick) await new Promise<void>((resolve) => denoNextTick(resolve));
}
