/**
 * The machine's uptime, including sleep. It is the only clock that distinguishes a sleep from a change of the wall
 * clock.
 */

/**
 * Finds that clock. Source: CLOCK_BOOTTIME, clock_gettime(2), which Node and Bun read.
 * @returns a function that reads it in milliseconds (some platforms round to seconds). `undefined` if there is none, as
 * in browsers, or if reading it would prompt the user, as in Deno.
 */
export function uptimeClock(): (() => number) | undefined {
  interface Platform {
    Deno?: unknown;
    process?: { getBuiltinModule?(name: 'os'): { uptime(): number } | undefined };
  }
  const platform = globalThis as Platform;
  const os = platform.Deno ? undefined : platform.process?.getBuiltinModule?.('os');
  return os && (() => os.uptime() * 1000);
}
