/** The evidence by which a module tells code that runs again after a hot reload from other code. */

/** The calls of `startCluster` and `startServer` that have returned one member. */
export interface Starts {
  count: number;
  /** The count at the latest repeated call with options, under a development tool. Other calls remove no watcher. */
  reloadedAt: number;
}

/** The key of a member's {@link Starts}. A member of `createCluster` has none. */
export const STARTS = /* @__PURE__ */ Symbol.for('isogossip.starts');

/** Returns the name and file of a calling function, or `undefined` if the runtime does not tell. */
export type Caller = () => string | undefined;

/** A public function of this package that is running. */
export type Callee = (...values: never[]) => unknown;

/** Records who has called a function. Formatting a stack loads source maps, so that waits until it is needed. */
export function callerOf(callee: Callee): Caller {
  const trace: { stack?: unknown } = {};
  Error.captureStackTrace?.(trace, callee);
  // An edit moves lines, and development servers add a query to the file.
  return () => /^\s*at (.+?)(\?\S*?)?:\d+(:\d+)?\)?$/m.exec(String(trace.stack))?.[1];
}
