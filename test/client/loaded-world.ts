/** A table of cards that gateways show with `sharedState.load`, and tabs that follow it, in virtual time. */
import type { Subscription } from '../../src/client/index.js';
import type { GatewayInput, StateLoader } from '../../src/gateway/gateway.js';
import type { Schema } from '../../src/index.js';
import { clientWorld, type Route } from './world.js';

export type Card = { title: unknown; assignee?: string; secret?: unknown };

/** Keeps only the title. */
const card: Schema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate(value) {
      const { title } = value as Card;
      return typeof title === 'string' ? { value: { title } } : { issues: [{ message: 'no text', path: ['title'] }] };
    },
  },
};

export const ownCards: StateLoader<unknown, Card>['filter'] = ({ user }, row) => row.assignee === user;

export const wireOf = ({ received }: Route) => Buffer.concat(received).toString('latin1');

export function follow(room: Subscription) {
  const tab = { room, rows: undefined as Record<string, unknown> | undefined, changes: 0, stale: [] as unknown[] };
  room.on('state', (entries) => {
    tab.rows = Object.fromEntries(entries);
    tab.changes++;
  });
  room.on('stale', (error) => tab.stale.push(error?.code));
  return tab;
}

export async function loadedWorld(
  count: number,
  loader: Partial<StateLoader<unknown, Card>> = {},
  options: GatewayInput = {},
) {
  const db = {
    rows: new Map<string, Card>([['a', { title: 'one', assignee: 'ada' }]]),
    /** How long a query takes after it has read its rows. */
    ms: (_channel: string) => 10,
    error: undefined as Error | undefined,
    loads: [] as { channel: string; atMs: number }[],
    running: 0,
    runningMax: 0,
  };
  const load = async (channel: string) => {
    const { error } = db;
    const rows = [...db.rows].map(([id, row]) => [id, { ...row }] as const);
    db.loads.push({ channel, atMs: w.h.clock.now() });
    db.runningMax = Math.max(db.runningMax, ++db.running);
    await new Promise<void>((resolve) => w.h.clock.schedule(db.ms(channel), resolve));
    db.running--;
    if (error) throw error;
    return rows;
  };
  const w = await clientWorld(count, { ...options, sharedState: { load, schema: card, ...loader } });
  const pass = (ms = 300) => w.h.clock.advance(ms);
  async function open(user = 'ada', to = 0, channel = 'room') {
    const client = w.client(user, to);
    const tab = await w.wait(client.subscribe(channel).then(follow));
    await pass();
    return Object.assign(tab, { client, route: client.route });
  }
  const refresh = async (at = 0) => {
    await w.wait(w.servers.at(at)?.channels.refresh('room') as Promise<void>);
    await pass();
  };
  const logged = () => w.servers[0].log.fields.map((fields) => `${fields?.error}`).join('\n');
  return { ...w, db, pass, open, refresh, logged };
}
