/** See `trace.ts`; written by `npx vitest run test/protocol/trace.sim.test.ts -u`. */
export const TRACE_HASH = '856917b2838d5667';
