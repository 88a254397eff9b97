/** See `trace.ts`; written by `npx vitest run test/sim/trace.test.ts -u`. */
export const TRACE_HASH = '01c4ab49e8d11048';
