/** See `trace.ts`; written by `npx vitest run test/protocol/trace.sim.test.ts -u`. */
export const TRACE_HASH = '2caf4c62f2cf284e';
