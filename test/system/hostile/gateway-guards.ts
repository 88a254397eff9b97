/** The guards of `session` and `replace`, each with the case that detects its removal. */
import { REPLACE_CASES } from '../../gateway/replace-cases.js';
import { SESSION_CASES } from '../../gateway/session-cases.js';
import type { Guard } from './broken.js';

export const CASES = { ...SESSION_CASES, ...REPLACE_CASES };

export const GATEWAY_GUARDS: readonly (Guard & { name: keyof typeof CASES })[] = [
  {
    name: 'a session without a user refuses the visitor',
    file: 'gateway/admission.ts',
    text: 'return !verdict.user;',
    without: 'return false;',
  },
  {
    name: 'an absent session alone refuses the visitor',
    file: 'gateway/admission.ts',
    text: "'session' in verdict",
    without: 'false',
  },
  {
    name: 'no frame, log or trace contains the session',
    file: 'gateway/login-session.ts',
    text: '{ get: () => session }',
    without: '{ get: () => session, enumerable: true }',
  },
  {
    name: 'a delayed request keeps the login that sent it',
    file: 'gateway/login-session.ts',
    text: '...leaf, user,',
    without: '...leaf,',
  },
  {
    name: 'an invalid replacement rejects the publish',
    file: 'gateway/clients/replacement.ts',
    text: 'andThen(validate(payload),',
    without: 'andThen({ payload },',
  },
  {
    name: 'an invalid replacement rejects the publish',
    file: 'gateway/clients/replacement.ts',
    text: 'if (this.failure) throw this.failure;\n      return',
    without: 'return',
  },
  {
    name: 'an asynchronous schema can reject a replacement',
    file: 'gateway/clients/replacement.ts',
    text: 'andThen(this.#checked, () => checked)',
    without: 'checked',
  },
  {
    name: 'an oversized replacement rejects the publish',
    file: 'gateway/clients/replacement.ts',
    text: 'payload.length > limits.payloadBytesMax',
    without: 'false',
  },
  {
    name: 'a failed replacement throws before anything is saved',
    file: 'gateway/clients/replacement.ts',
    text: 'if (this.failure) throw this.failure;\n  }',
    without: '}',
  },
  {
    name: "a replacement counts against its sender's deliveries",
    file: 'gateway/limits/accounts.ts',
    text: 'Math.max(0, bytes - ownBytes)',
    without: '0',
  },
  {
    name: "a replacement holds its sender's memory until delivery",
    file: 'gateway/limits/accounts.ts',
    text: "this.#hold(bytes, 'message')",
    without: '() => {}',
  },
  {
    name: 'a late replacement warns and changes nothing',
    file: 'gateway/clients/saves.ts',
    text: 'if (hasEnded)',
    without: 'if (false)',
  },
  {
    name: 'false refuses, and other results are ignored',
    file: 'gateway/clients/saves.ts',
    text: 'result === false',
    without: 'false',
  },
];
