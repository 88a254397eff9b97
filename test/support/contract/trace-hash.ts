/** See `trace.ts`; written by `npx vitest run test/protocol/trace.sim.test.ts -u`. */
export const TRACE_HASH = '32c95fd0eb4cf765';
