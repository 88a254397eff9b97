/** `isogossip doctor` on a network with planted faults: it must name the member and the cause. */
import process from 'node:process';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { describe, vi } from 'vitest';
import type { Diagnosis } from '../../../src/modules/admin/types.js';
import { type Field, type FieldMember, type StartOptions, test } from './field.js';
import type { Host } from './network.js';

const MAIN = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url));
const KEY = '11'.repeat(32);

type Three = [FieldMember, FieldMember, FieldMember];

async function startThree(field: Field, optionsOf: (n: number) => StartOptions = () => ({})): Promise<Three> {
  const first = await field.start({ key: KEY, ...optionsOf(0) });
  const join = [`${first.host.address}:${field.port}`];
  const members = [first, ...(await Promise.all([1, 2].map((n) => field.start({ key: KEY, join, ...optionsOf(n) }))))];
  await field.agree(members, 10_000);
  return members as Three;
}

/** Runs a command as in the pod of a member, whose variables name a port that is in use. */
async function run<Result>(field: Field, entry: FieldMember, args: string[], host: Host = entry.host): Promise<Result> {
  const address = `${entry.host.address}:${field.port}`;
  const variables = [`ISOGOSSIP_KEY=${KEY}`, `ISOGOSSIP_JOIN=${entry.host.address}`, `ISOGOSSIP_BIND=${address}`];
  const child = host.spawn(['env', ...variables, process.execPath, MAIN, ...args, '--json', '--timeout', '1000']);
  const [output, errors] = await Promise.all([child.stdout, child.stderr].map((one) => text(one as never)));
  field.tell(`isogossip ${args.join(' ')}: ${output}${errors}`);
  return JSON.parse(output as string);
}

/** @returns each finding as its code and the names of its members. */
async function doctor(field: Field, members: readonly [FieldMember, ...FieldMember[]], host?: Host): Promise<string[]> {
  const { findings } = await run<Diagnosis>(field, members[0], ['doctor'], host);
  const names = (ids: readonly string[]) => ids.map((id) => members.find((one) => one.id === id)?.name ?? id).sort();
  return findings.map(({ code, from, members: at }) => `${code} ${from ? `${names(from)} > ` : ''}${names(at)}`).sort();
}

const named = (n: number) => ({ name: 'abc'[n] as string });

describe.concurrent('doctor', () => {
  test('finds nothing at first, then blocked directions and skew', async ({ field, expect }) => {
    const members = await startThree(field, named);
    const [a, b, c] = members;
    expect(await doctor(field, members)).toEqual([]);
    await field.setClock(b, -30);
    await field.network.setFaults(
      { between: [[b.host], [a.host]], protocol: 'udp', oneWay: true },
      { between: [[a.host], [c.host]], protocol: 'tcp', oneWay: true },
    );
    expect(await doctor(field, members)).toEqual(['clock-skew b', 'tcp-blocked a > c', 'udp-blocked b > a']);
  });

  test('names an idle member behind a wrong MTU', async ({ field, expect }) => {
    const members = await startThree(field, named);
    const [a, b, c] = members;
    await field.network.setFaults({ between: [[a.host, b.host], [c.host]], aboveBytes: 1280 });
    expect(await doctor(field, members)).toEqual(['large-packets-lost a,b,c > c']);
    await field.network.setFaults();
    expect(await doctor(field, members)).toEqual([]);
  });

  test('names a wrong address, key, version and gateway', async ({ field, expect }) => {
    const members = await startThree(field, (n) => ({ ...named(n), version: n === 1 ? '2.0' : '1.0' }));
    const [a, b, c] = members;
    const join = [`${a.host.address}:${field.port}`];
    const d = await field.start({ name: 'd', key: KEY, join, advertise: '10.77.0.254' });
    await b.call('openGateway');
    await c.call('setKey', '22'.repeat(32));
    await field.until('the join fails', 20_000, () =>
      field.timeline().includes('joinersUnreachable') ? [] : ['a has not given up'],
    );
    await field.agree([a, b], 20_000);
    expect(await doctor(field, [...members, d])).toEqual([
      'address-unreachable d',
      'gateway-open b',
      'keys-differ c',
      'versions-differ b',
    ]);
  });

  test('names the member that a partition has cut off', async ({ field, expect }) => {
    const members = await startThree(field, named);
    const [a, b, c] = members;
    await field.network.setFaults({ between: [[a.host, b.host], [c.host]] });
    const sides = () => [a, b].filter((one) => one.members[c.id] !== 'dead').map(({ name }) => `${name} waits`);
    await field.until('c is dead', 20_000, sides);
    expect(await doctor(field, members, await field.host())).toEqual([
      'tcp-blocked a,b > c',
      'tcp-blocked c > a,b',
      'udp-blocked a,b > c',
      'udp-blocked c > a,b',
      'views-differ c',
    ]);
  });

  test('names a lost quorum, which recover and forget repair', async ({ field, expect }) => {
    const members = await startThree(field, (n) => ({ ...named(n), expect: 3 }));
    const [a, b, c] = members;
    const hasLeader = async () => (await Promise.all(members.map((one) => one.call('leads')))).some(Boolean);
    await vi.waitUntil(hasLeader, { timeout: 20_000 });
    await Promise.all([b.kill(), c.kill()]);
    await field.until('both are dead', 20_000, () =>
      [b, c].filter(({ id }) => a.members[id] !== 'dead').map(({ name }) => name),
    );
    expect(await doctor(field, members)).toEqual(['member-dead b', 'member-dead c', 'quorum-lost b,c']);
    expect(await run(field, a, ['recover', 'chief', '--yes'])).toMatchObject({ recovered: true });
    for (const { id } of [b, c]) await run(field, a, ['forget', id]);
    expect(await doctor(field, members)).toEqual([]);
  });
});
