/** Tabs follow a table through random faults: they end equal to it, no row goes back, and none sees another's. */
import { expect } from 'vitest';
import { seeded } from '../support/sim/seeded.js';
import { follow, loadedWorld, ownCards, wireOf } from './loaded-world.js';
import { range } from './world.js';

const USERS = ['ada', 'ben', 'eve'];
const each = seeded();

each('tabs end equal to their rows of the table', 6, async (seed) => {
  // Odd seeds have no poll, so that it hides no lost refresh.
  const hasPoll = seed % 2 === 0;
  const w = await loadedWorld(3, { filter: ownCards, pollMs: hasPoll ? 30_000 : Infinity });
  let state = seed;
  const below = (count: number) => {
    state = (Math.imul(state, 1664525) + 1013904223) | 0;
    return Math.floor(((state >>> 8) / 2 ** 24) * count);
  };
  const pick = <T>(list: readonly T[]) => list[below(list.length)] as T;
  const up = () => w.servers.filter(({ isUp }) => isUp);
  let version = 0;
  function commit() {
    const assignee = pick(USERS);
    // A shared key changes its owner, and a private one never does.
    const key = `${below(2) ? 'shared' : `of-${assignee}`} ${below(20)}`;
    if (below(5) === 0) w.db.rows.delete(key);
    else w.db.rows.set(key, { title: `${++version} of-${assignee}`, assignee, secret: 'SECRET' });
  }
  w.db.rows.clear();
  range(100).forEach(commit);
  const problems: string[] = [];
  const tabs = [];
  for (const at of range(6)) {
    const user = USERS[at % 3] as string;
    const client = w.client(user, below(3));
    const tab = await w.wait(client.subscribe('room').then(follow));
    const seen = new Map<string, number>();
    tab.room.on<{ title: string }>('state', (rows) => {
      for (const [key, { title }] of rows) {
        if (Number.parseInt(title, 10) < (seen.get(key) ?? 0)) problems.push(`${key} went back for ${user}`);
        seen.set(key, Number.parseInt(title, 10));
      }
    });
    tabs.push({ user, tab, route: client.route });
  }
  const routes = tabs.map(({ route }) => route);
  const move = (route = pick(routes)) => {
    route.to = below(w.servers.length);
    route.socket.terminate();
  };
  const faults = [
    () => routes.forEach(move),
    () => (w.db.error = new Error('down')),
    () => (w.db.ms = () => below(3000)),
    () => (w.db.ms = () => (below(4) ? 10 : 40_000)),
    async () => {
      const server = pick(up());
      // It must have published, or its crash causes no gap.
      await w.wait(server.channels.refresh('room'));
      commit();
      await w.kill(server);
      await w.addServer();
    },
    async () => {
      const server = pick(up());
      await w.addServer();
      void w.stop(server);
    },
    ...(hasPoll ? [commit] : []),
  ];

  for (const _ of range(8)) {
    await pick(faults)();
    for (const _ of range(below(40))) {
      commit();
      if (!hasPoll || below(4)) void pick(up()).channels.refresh('room');
      if (below(5) === 0) move();
      await w.pass(below(200));
    }
    w.db.error = undefined;
    w.db.ms = () => below(30);
    await w.pass(65_000);
    for (const { user, tab } of tabs) {
      const own = [...w.db.rows].filter(([, row]) => row.assignee === user);
      expect([tab.rows, tab.room.error]).toEqual([
        Object.fromEntries(own.map(([key, { title }]) => [key, { title }])),
        undefined,
      ]);
    }
  }
  expect(problems).toEqual([]);
  for (const { user, route } of tabs) expect(wireOf(route)).not.toMatch(new RegExp(`SECRET|of-(?!${user})[a-z]{3}`));
});
