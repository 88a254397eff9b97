/** The table of moves in `reconnect.ts`. */
import { describe, expect, test } from 'vitest';
import { Reconnect } from '../../src/base/reconnect.js';

describe.each([
  { move: 'plain', isRenewal: false, hasSuccessor: false, stays: false, freeBounces: 0 },
  { move: 'renewal', isRenewal: true, hasSuccessor: false, stays: true, freeBounces: 0 },
  { move: 'successor', isRenewal: false, hasSuccessor: true, stays: true, freeBounces: 20 },
  { move: 'both', isRenewal: true, hasSuccessor: true, stays: true, freeBounces: 20 },
])('the move $move', ({ isRenewal, hasSuccessor, stays, freeBounces }) => {
  function moving() {
    const reconnect = new Reconnect(['ws://gateway/']);
    reconnect.beginMove(isRenewal, hasSuccessor);
    return reconnect;
  }

  test('decides whether a browser stays after a failure', () => {
    const reconnect = moving();
    expect([reconnect.advance(true, true), reconnect.advance(true, false, true)]).toEqual([stays, false]);
    expect(reconnect.failures).toBe(2);
  });

  test('counts the bounces of each move anew', () => {
    const reconnect = moving();
    for (const round of [1, 2]) {
      for (let bounces = 0; bounces < 25; bounces++) reconnect.advance(true, true, true);
      expect(reconnect.failures).toBe(round * (25 - freeBounces));
      reconnect.beginMove(isRenewal, hasSuccessor);
    }
  });

  test('keeps only its renewal when the successor is dropped', () => {
    const reconnect = moving();
    expect([reconnect.dropSuccessor(), reconnect.dropSuccessor()]).toEqual([hasSuccessor, false]);
    expect([reconnect.advance(true, true, true), reconnect.failures]).toEqual([isRenewal, 1]);
  });
});
