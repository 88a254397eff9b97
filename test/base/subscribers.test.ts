/** Handlers in isolation. test/cluster covers their use in a cluster. */
import { describe, expect, test } from 'vitest';
import { Subscribers } from '../../src/base/subscribers.js';
import { settled } from '../support/cluster-harness.js';

describe('subscribers', () => {
  test('reports a failure with its key, and calls the others', async () => {
    const failed: unknown[] = [];
    const subscribers = new Subscribers({ failed: (error, key) => failed.push([key, error]) });
    const heard: unknown[] = [];
    subscribers.add('a', () => {
      throw 'at once';
    });
    subscribers.add('a', async () => {
      throw 'later';
    });
    subscribers.add('a', (value) => heard.push(value));
    subscribers.call('a', 1);
    subscribers.call('b', 2);
    await settled();
    expect(heard).toEqual([1]);
    expect(failed).toEqual([
      ['a', 'at once'],
      ['a', 'later'],
    ]);
  });

  test('a handler added during a dispatch gets the next one', () => {
    const subscribers = new Subscribers({ failed() {} });
    const heard: unknown[] = [];
    const stop = subscribers.add('a', () => {
      subscribers.add('a', (value) => heard.push(value));
    });
    subscribers.call('a', 1);
    stop();
    subscribers.call('a', 2);
    expect(heard).toEqual([2]);
  });
});
