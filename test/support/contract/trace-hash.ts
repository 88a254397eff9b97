/** See `trace.ts`; written by `npx vitest run test/protocol/trace.sim.test.ts -u`. */
export const TRACE_HASH = '0b1ebe6a5521fdff';
