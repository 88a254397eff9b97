/**
 * Keeps members on `globalThis`, so that a module that is evaluated again gets the running member.
 * Development servers do that on every edit, and Next.js does it for each bundle.
 */
import type { Cluster } from '../index.js';

/** Registers handlers and opens modules. It may return a function that undoes this. */
export type Setup = (cluster: Cluster) => unknown;

/** A member, and the state that outlives a reload. */
interface Shared {
  readonly cluster: Cluster;
  /** Removes a request handler, by type. */
  readonly handlers: Map<string | number, () => void>;
  /** The handlers that were set before the latest reload. */
  stale: Set<() => void>;
  cleanup?: unknown;
}

const MEMBERS = Symbol.for('isogossip.members');

/**
 * Returns the running member with this identity, or starts one. Calls with one identity run in order.
 * @param identity - `undefined` always starts a new member.
 */
export async function shareMember(
  identity: string | undefined,
  start: () => Promise<Cluster>,
  setup: Setup | undefined,
): Promise<Cluster> {
  const global = globalThis as { [MEMBERS]?: Map<unknown, Promise<Shared | undefined>> };
  global[MEMBERS] ??= new Map();
  const members = global[MEMBERS];
  const key = identity ?? Symbol();
  const previous = members.get(key);
  let shared: Shared | undefined;

  const open = async (): Promise<Cluster> => {
    shared = await previous;
    if (shared && !isRunning(shared.cluster)) {
      // Waits until its port is free.
      await shared.cluster.leave();
      shared = undefined;
    }
    const isNew = !shared;
    shared ??= share(await start());
    shared.stale = new Set(shared.handlers.values());
    try {
      if (setup) await runSetup(shared, setup);
    } catch (error) {
      if (isNew) await shared.cluster.leave();
      throw error;
    }
    return shared.cluster;
  };

  const opened = open();
  const settled = () => shared;
  if (identity !== undefined) members.set(key, opened.then(settled, settled));
  return opened;
}

function isRunning(cluster: Cluster): boolean {
  return cluster.status !== 'leaving' && !cluster.closed.aborted;
}

async function runSetup(shared: Shared, setup: Setup): Promise<void> {
  const { cleanup } = shared;
  shared.cleanup = undefined;
  if (typeof cleanup === 'function') await cleanup();
  shared.cleanup = await setup(shared.cluster);
}

/** Makes `handle` replace a handler from before a reload, where it would otherwise throw. */
function share(cluster: Cluster): Shared {
  const shared: Shared = { cluster, handlers: new Map(), stale: new Set() };
  const handle = cluster.handle.bind(cluster);
  cluster.handle = (request, handler) => {
    const type = request?.name ?? request?.type;
    const old = shared.handlers.get(type);
    if (old && shared.stale.delete(old)) old();
    const remove = handle(request, handler);
    shared.handlers.set(type, remove);
    return remove;
  };
  return shared;
}
