/**
 * Runs code outside of the caller's async context. A timer or socket keeps the `AsyncLocalStorage`
 * values of the call that created it. Without this, handlers of unrelated events would later run as
 * the user of some earlier HTTP request.
 */

interface Resource {
  runInAsyncScope<A, T>(run: (argument: A) => T, self?: undefined, argument?: A): T;
}

type ResourceClass = new (type: string) => Resource;

interface Platform {
  navigator?: { userAgent?: string };
  process?: {
    getBuiltinModule?(name: 'async_hooks'): { AsyncResource?: ResourceClass } | undefined;
  };
}

/** Calls `run` in the async context in which this library was loaded. */
export type Isolate = <T, A = void>(run: (argument: A) => T, argument?: A) => T;

function findResourceClass(): ResourceClass | undefined {
  const platform = globalThis as Platform;
  // Cloudflare Workers refuse a context outside of the request that created it.
  if (platform.navigator?.userAgent === 'Cloudflare-Workers') return undefined;
  const AsyncResource = platform.process?.getBuiltinModule?.('async_hooks')?.AsyncResource;
  if (!AsyncResource) return undefined;
  return class extends AsyncResource {
    /** Otherwise `jest --detectOpenHandles` reports each one that has not been garbage collected. */
    hasRef(): boolean {
      return false;
    }
  };
}

const Scope = /* @__PURE__ */ findResourceClass();

function createIsolate(AsyncResource: ResourceClass | undefined): Isolate {
  if (!AsyncResource) return (run, argument) => run(argument as never);
  const root = new AsyncResource('isogossip');
  // Deno tracks the collection of each resource, which would cost a request 15 %. Its contexts are immutable anyway.
  if ('Deno' in globalThis) return (run, argument) => root.runInAsyncScope(run, undefined, argument);
  // A new resource for each call, so that a handler's `enterWith()` does not change the root.
  const createChild = () => new AsyncResource('isogossip');
  return (run, argument) => root.runInAsyncScope(createChild).runInAsyncScope(run, undefined, argument);
}

export const isolate: Isolate = /* @__PURE__ */ createIsolate(Scope);

const errorContexts = /* @__PURE__ */ new WeakMap<object, Resource>();

/** Remembers the current async context as that of an error, so that its log line gets the handler's trace id. */
export function rememberContext(error: unknown): void {
  if (Scope) errorContexts.set(Object(error), new Scope('isogossip'));
}

/** Calls `run` in the remembered context of an error, or else in the current one. */
export function inContextOf(error: unknown, run: () => void): void {
  const resource = errorContexts.get(error as object);
  errorContexts.delete(error as object);
  if (resource) resource.runInAsyncScope(run);
  else run();
}
