/** Waits for a turn of the real event loop. It uses a message port, which is fast, and which no fake timers replace. */
import { REAL_TIMERS } from '../base/frozen-timers.js';

interface Platform {
  Deno?: object;
  setImmediate?(run: () => void): unknown;
  MessageChannel?: typeof MessageChannel;
  process?: { getBuiltinModule?(name: 'timers' | 'worker_threads'): Platform | undefined };
}

const platform = globalThis as Platform;
/** This is taken before a test replaces it. */
const denoImmediate = platform.Deno && platform.process?.getBuiltinModule?.('timers')?.setImmediate;
const atomics = Atomics as { waitAsync?(cell: Int32Array, at: 0, value: 0, ms: number): { value: Promise<unknown> } };

/** Resolves after all pending microtasks, and those that they queue. */
export async function realTurn(): Promise<void> {
  // Jest's jsdom environment hides the global.
  const Channel = platform.MessageChannel ?? platform.process?.getBuiltinModule?.('worker_threads')?.MessageChannel;
  if (!Channel) return new Promise((resolve) => REAL_TIMERS.schedule(0, resolve));
  const { port1, port2 } = new Channel();
  await new Promise<unknown>((resolve) => {
    port1.onmessage = resolve;
    if (!denoImmediate) return port2.postMessage(0);
    // Deno may deliver a port's message before the microtasks have ended, so there it only keeps the process alive.
    denoImmediate(() => resolve(undefined));
    // Mock timers can stop even that function. None replace this timeout, which is slower.
    atomics.waitAsync?.(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 0.001).value.then(resolve);
  });
  port1.close();
  port2.close();
}
