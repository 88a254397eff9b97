/**
 * Makes browsers and members leave the application's HTTP server when that stops listening. Its `close()` waits for
 * every WebSocket, and frameworks run their shutdown hooks only afterwards.
 *
 * A server emits no event until it has closed, so this polls, but only while it has connections.
 */
import type { Server } from 'node:net';
import { clearInterval, setInterval } from 'node:timers';
import { isolate } from '../../base/async-context.js';
import type { Own } from '../transport.js';
import { createUpgrader, type Upgrader } from './upgrader.node.js';
import type { WebSocketListenContext } from './websocket.js';

/** Source: guess, short beside a shutdown. */
const POLL_MS = 250;

/** How long members stay behind connections that do not end. Source: the usual grace period of a shutdown. */
const MEMBERS_MS = 30_000;
/** How long they stay for request handlers, which a busy member always runs. Source: the default `requestTimeoutMs`. */
const HANDLERS_MS = 10_000;

interface SharedUpgrader extends Upgrader {
  /** Whether its server has listened, and does no longer. */
  hasStopped(): boolean;
}

/**
 * As `createUpgrader`, for a server that the application closes.
 * @param servesElsewhere - whether the path is also served by another server, which keeps running.
 */
export function createSharedUpgrader(
  server: Server,
  context: Own<WebSocketListenContext>,
  ownOrigin: string,
  path: string,
  servesElsewhere = () => false,
): SharedUpgrader {
  const { evacuate } = context;
  if (!evacuate) return { ...createUpgrader(context, ownOrigin, path), hasStopped: () => false };
  // A server that gets its connections from another one never listens.
  let hasListened = server.listening;
  const onListening = () => (hasListened = true);
  server.on('listening', onListening);
  const hasStopped = () => hasListened && !server.listening;

  let timer: NodeJS.Timeout | undefined;
  let isEvacuating = false;
  const stopPolling = () => {
    clearInterval(timer);
    timer = undefined;
  };
  const poll = async () => {
    if (upgrader.size() === 0) return stopPolling();
    if (isEvacuating || !hasStopped()) return;
    isEvacuating = true;
    if ((await evacuate(() => hasStopped() && !servesElsewhere())) && hasStopped()) upgrader.terminate();
    isEvacuating = false;
  };
  const accept: typeof context.accept = (socket, info) => {
    timer ??= isolate(() => setInterval(poll, POLL_MS).unref());
    context.accept(socket, info);
  };
  // Handshakes still arrive on keep-alive connections, and from Fastify's second address.
  const isClosing = () => hasStopped() || context.isClosing?.() === true;
  const upgrader = createUpgrader({ ...context, accept, isClosing }, ownOrigin, path);
  return {
    ...upgrader,
    hasStopped,
    close() {
      server.off('listening', onListening);
      stopPolling();
      upgrader.close();
    },
  };
}

/** The member whose peers connect on the application's port. */
export interface AttachedMember {
  /** Whether a shutdown will end their connections after its handover. */
  isLeaving(): boolean;
  /** Whether it owes a response. The caller could not connect again to get it. */
  isHandling(): boolean;
}

/**
 * Creates the `evacuate` of the members' path. They go last, because requests and moving browsers need them, and
 * replicas that stop together cannot connect again.
 * @param size - the number of their connections to this server.
 */
export function evacuatingMembers(server: Server, size: () => number, member: AttachedMember) {
  let polls = 0;
  server.on('listening', () => (polls = 0));
  return async (): Promise<boolean> => {
    const all = await new Promise<number>((resolve) => server.getConnections((_error, count = 0) => resolve(count)));
    const waitMs = all > size() ? MEMBERS_MS : member.isHandling() ? HANDLERS_MS : 0;
    return !member.isLeaving() && ++polls * POLL_MS >= waitMs;
  };
}
