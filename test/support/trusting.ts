/** Gateway options for tests that are not about access. */

/** Admits everybody, and lets leaves do everything that a server can. */
export const TRUSTING = { authorize: () => true, expose: '*' } as const;
