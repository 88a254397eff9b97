/** See `trace.ts`; written by `npx vitest run test/protocol/trace.sim.test.ts -u`. */
export const TRACE_HASH = 'cd9b110bf560d968';
