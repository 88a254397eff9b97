/** How long the machine has run, sleep included: the one clock that tells a sleep from a wall clock that somebody set. */

/**
 * Finds that clock. Source: CLOCK_BOOTTIME, clock_gettime(2), which Node and Bun read.
 * @returns reads it, in milliseconds, which some platforms round to seconds; `undefined` where there is none, as in browsers, or
 *   where the user would be asked first, as in Deno.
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
