/** Validation of untrusted responses from other members. */
import { expect, test } from 'vitest';
import { isVoterResponse, refusal, type VoterResponse } from '../../../src/modules/quorum/requests.js';

const told = (outcome: unknown) => ({ outcome, leader: 'm0', token: 1, voters: ['m0'] });

test('validates outcomes and ignores unknown refusals', () => {
  for (const outcome of [undefined, {}, { result: 7 }, { refused: 'busy' }])
    expect(isVoterResponse(told(outcome))).toBe(true);
  for (const outcome of [null, 7, 'busy', { refused: 7 }, { refused: null }, { refused: {} }])
    expect(isVoterResponse(told(outcome))).toBe(false);
  for (const refused of ['constructor', 'toString', '__proto__', 'busy', 'what']) {
    expect(refusal(told({ refused }).outcome as VoterResponse['outcome'])).toBeUndefined();
  }
  expect(refusal({ refused: 'overloaded' })?.code).toBe('ERR_OVERLOADED');
});
