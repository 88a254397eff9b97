/** Whether the end of a silent server causes a gap in channels. */
import { expect, test } from 'vitest';
import type { Mesh } from '../../../../src/modules/channel/hub/mesh.js';
import { Hubs } from './hubs.js';

function probe(mesh: Mesh, id: string, result: Parameters<Mesh['probed']>[1]): void {
  mesh.found(id);
  mesh.probed(id, result);
}

/** The first of two hubs has asked a worker, which has no channels. */
function start() {
  const hubs = new Hubs(2);
  const [mesh, other] = hubs.all.map((hub) => hub.mesh) as [Mesh, Mesh];
  probe(mesh, 'worker', 'plain');
  const gapsAtEndOf = (id: string | undefined) => {
    hubs.advance(100);
    hubs.gaps[0] = 0;
    mesh.ended(id);
    hubs.advance(100);
    return hubs.gaps[0];
  };
  return { mesh, other, gapsAtEndOf };
}

test('only a server without channels ends without a gap', () => {
  const { mesh, gapsAtEndOf } = start();
  probe(mesh, 'unanswered', 'failed');
  expect(['worker', 'unanswered', 'unknown', undefined].map(gapsAtEndOf)).toEqual([0, 1, 1, 1]);
});

test('a later response that it has channels restores the gap', () => {
  const { mesh, gapsAtEndOf } = start();
  probe(mesh, 'worker', 'hub');
  expect(gapsAtEndOf('worker')).toBe(1);
});

test('a restart without channels does not hide the earlier process', () => {
  const { mesh, gapsAtEndOf } = start();
  probe(mesh, 'fixed-id', 'hub');
  mesh.gone('fixed-id', true);
  probe(mesh, 'fixed-id', 'plain');
  expect(gapsAtEndOf('fixed-id')).toBe(1);
});

test('its link to another hub restores the gap', () => {
  const { other, gapsAtEndOf } = start();
  other.sendAll({ op: 'hub', id: 'worker' });
  expect(gapsAtEndOf('worker')).toBe(1);
});

test('a hub forgets a server that is removed', () => {
  const { mesh, gapsAtEndOf } = start();
  mesh.plain.removed('worker');
  expect(gapsAtEndOf('worker')).toBe(1);
});

test('a hub keeps nothing about a member outside its table', () => {
  const { mesh, other, gapsAtEndOf } = start();
  probe(mesh, 'stranger', 'unknown');
  other.sendAll({ op: 'plain', id: 'stranger' });
  expect(gapsAtEndOf('stranger')).toBe(1);
});

test.each([
  ['had not responded to us', 'failed', 0],
  ['had responded to us as a hub', 'hub', 1],
] as const)('told by a peer of a plain server that %s', (_, result, gaps) => {
  const { mesh, other, gapsAtEndOf } = start();
  probe(other, 'script', 'plain');
  probe(mesh, 'script', result);
  mesh.gone('script', true);
  expect(gapsAtEndOf('script')).toBe(gaps);
});
