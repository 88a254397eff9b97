/** An incident is logged when it begins, and again only if it has ended in between. */
import { expect, test } from 'vitest';
import type { Effect } from '../../src/protocol/effect.js';
import { type Incident, Incidents } from '../../src/protocol/incidents.js';

const incident = (member: string): Incident => ({
  code: 'datagrams-lost',
  member,
  message: `${member} loses datagrams`,
});

function start(): { incidents: Incidents; lines: () => string[] } {
  const effects: Effect[] = [];
  const lines = () =>
    effects.splice(0).map((effect) => (effect.type === 'log' ? `${effect.level} ${effect.message}` : ''));
  return { incidents: new Incidents((effect) => effects.push(effect)), lines };
}

test('an incident warns once each time that it opens', () => {
  const { incidents, lines } = start();
  for (let i = 0; i < 3; i++) incidents.begin(incident('a'));
  expect(lines()).toEqual(['warn a loses datagrams']);
  expect(incidents.open).toEqual([incident('a')]);
  for (let i = 0; i < 3; i++) incidents.end('datagrams-lost', 'a');
  expect(lines()).toEqual(['info resolved: a loses datagrams']);
  expect(incidents.open).toEqual([]);
  incidents.begin(incident('a'));
  expect(lines()).toEqual(['warn a loses datagrams']);
});

test('only three open incidents of one code are warnings', () => {
  const { incidents, lines } = start();
  for (let i = 0; i < 10; i++) incidents.begin(incident(`${i}`));
  expect(lines().filter((line) => line.startsWith('warn'))).toHaveLength(3);
  expect(incidents.open).toHaveLength(10);
});
