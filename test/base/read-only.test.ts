/** An application cannot modify shared values, not even nested ones, or bytes and dates, which cannot be frozen. */
import { describe, expect, test } from 'vitest';
import { ReadOnly } from '../../src/base/read-only.js';
import { createStore } from '../../src/modules/store/store.js';
import { Harness, pair } from '../support/cluster-harness.js';

interface Told {
  limits: { jobs: number; hosts: string[] };
  key: Uint8Array;
  since: Date;
}

const told = (): Told => ({ limits: { jobs: 1, hosts: ['a'] }, key: Uint8Array.of(1, 2), since: new Date(5) });

/** Changes all that it can. */
function slip(value: Told): void {
  expect(() => Object.assign(value.limits, { jobs: 999 })).toThrow(TypeError);
  expect(() => value.limits.hosts.push('b')).toThrow(TypeError);
  expect(() => Object.assign(value, { limits: undefined })).toThrow(TypeError);
  value.key[0] = 99;
  value.since.setTime(99);
}

describe('metadata', () => {
  test('of another member cannot be modified locally or for newcomers', async () => {
    const [harness, a, b] = await pair({ metadata: told() }, {});
    for (const own of [b, a]) slip(own.member(a.id)?.metadata as unknown as Told);
    slip(a.self.metadata as unknown as Told);
    const event = new Promise<Told>((resolve) => b.on('metadata', ({ member }) => resolve(member.metadata as never)));
    a.setMetadata({ load: 1 });
    await harness.clock.advance(1000);
    slip(await event);
    const late = await harness.member();
    await harness.within(late.join('m1'), 5000);
    await harness.clock.advance(60_000);
    for (const one of [a, b, late]) expect(one.member(a.id)?.metadata).toEqual({ ...told(), load: 1 });
  });

  test('of our own is copied when it is given', async () => {
    const harness = new Harness();
    const first = told();
    const a = await harness.member({ metadata: first });
    first.limits.jobs = 2;
    first.key[0] = 2;
    expect(a.self.metadata).toEqual(told());
    const second = { more: told() };
    a.setMetadata(second);
    second.more.limits.hosts.push('b');
    second.more.since.setTime(0);
    expect(a.self.metadata).toEqual({ ...told(), more: told() });
  });

  test('keeps its identity until it changes, even with bytes and dates', async () => {
    const [a, b] = await new Harness().pair({ metadata: told() }, {});
    const seen = b.member(a.id);
    expect(b.member(a.id)).toBe(seen);
    expect(b.members()).toContain(seen);
  });
});

describe('values of a store', () => {
  test('from any source change only by writing', async () => {
    const [harness, a, b] = await pair();
    const [here, there] = [
      await createStore(a, { clock: harness.clock }),
      await createStore(b, { clock: harness.clock }),
    ];
    const changes: Told[] = [];
    there.watch('k', ({ value }) => changes.push(value as Told));
    const given = told();
    here.set('k', given);
    here.set('bytes', given.key);
    here.map('m').set('f', given);
    given.key[0] = 7;
    await harness.clock.advance(1000);
    for (const store of [here, there]) {
      slip(store.get<Told>('k') as Told);
      slip(store.map<Told>('m').get('f') as Told);
      (store.get<Uint8Array>('bytes') as Uint8Array)[0] = 9;
      for (const [, value] of store.entries<Told>({ prefix: 'k' })) slip(value);
      for (const cell of store.snapshot().cells) for (const one of cell) if (one instanceof Uint8Array) one[0] = 8;
    }
    for (const value of changes) slip(value);
    const late = await harness.member();
    await harness.within(late.join('m1'), 5000);
    const newcomer = await createStore(late, { clock: harness.clock });
    await harness.within(newcomer.whenReady(), 10_000);
    for (const store of [here, there, newcomer]) {
      expect(store.get('k')).toEqual(told());
      expect(store.get('bytes')).toEqual(told().key);
      expect(store.map('m').get('f')).toEqual(told());
    }
  });

  test('keep their identity until they are written', async () => {
    const harness = new Harness();
    const store = await createStore(await harness.member(), { clock: harness.clock });
    store.set('k', told());
    const value = store.get('k');
    expect(store.get('k')).toBe(value);
    store.set('k', told());
    expect(store.get('k')).not.toBe(value);
  });
});

test('objects of a custom codec pass unchanged in a frozen map', () => {
  class Money {
    constructor(public cents: number) {}
  }
  const value = { price: new Money(5), none: null, nan: Number.NaN };
  expect(new ReadOnly().of(value)).toBe(value);
  expect(Object.isFrozen(value)).toBe(true);
  value.price.cents = 6;
});
