/** Keeps a timer from holding the process open. */

/** Like `timer.unref()`. Before Deno 2.8, a timer is a number in code outside `node_modules`, such as a bundle. */
export function unref<Timer extends { unref(): unknown }>(timer: Timer): Timer {
  if (typeof timer === 'number') (globalThis as { Deno?: { unrefTimer(id: number): void } }).Deno?.unrefTimer(timer);
  else timer.unref();
  return timer;
}
