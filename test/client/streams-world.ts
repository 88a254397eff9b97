/** The world of clients, with streams at each server. */
import { defineStream, type GossipError } from '../../src/client/index.js';
import { createStreams, type StreamHandler } from '../../src/modules/streams/index.js';
import type { StreamPort } from '../../src/streams/port.js';
import { ask, chat, clientWorld, type Server } from './world.js';

export const numbers = defineStream<{ count: number; everyMs?: number }, number>('numbers');
export const custom = defineStream('custom');

export async function streamWorld(count = 2, handler?: StreamHandler<unknown, unknown>, options = {}, member = {}) {
  const w = await clientWorld(0, { expose: [numbers, custom, chat, ask, { leaves: 'none' }], ...options }, member);
  const runs: { signal: AbortSignal; user: string | undefined; sent: number }[] = [];
  const sleep = (ms: number) => new Promise<void>((resolve) => w.h.clock.schedule(ms, resolve));
  const streamsOf = ({ cluster }: Server) => createStreams(cluster);
  const countUp: StreamHandler<{ count: number; everyMs?: number }, number> = async function* ({ data, from, signal }) {
    const run = { signal, user: from.user, sent: 0 };
    runs.push(run);
    while (run.sent < data.count) {
      if (data.everyMs) await sleep(data.everyMs);
      yield run.sent++;
    }
  };
  async function addServer() {
    const streams = streamsOf(await w.addServer());
    streams.handle(numbers, countUp);
    if (handler) streams.handle(custom, handler);
  }
  for (let at = 0; at < count; at++) await addServer();
  return {
    ...w,
    addServer,
    countUp,
    runs,
    sleep,
    streamsOf,
    at: (index: number) => streamsOf(w.servers[index] as Server),
  };
}

/** What a gateway sees of its member's streams. */
export const portOf = ({ cluster }: Server): StreamPort<unknown> =>
  Reflect.get(cluster.shell, Symbol.for('isogossip.streams'));

/** Reads a stream in the background. `done` has its chunks, and then `END` or the code of its error. */
export function collect(opening: Promise<AsyncIterable<unknown> | undefined> | AsyncIterable<unknown>) {
  const seen: unknown[] = [];
  const read = async () => {
    try {
      const stream = await opening;
      for await (const chunk of stream ?? []) seen.push(chunk);
      seen.push(stream ? 'END' : 'UNKNOWN');
    } catch (error) {
      seen.push((error as GossipError).code ?? error);
    }
    return seen;
  };
  return { seen, done: read() };
}
