/** Gateway options for tests that are not about access. */

/** Admits everybody, and lets leaves do everything that a server can. */
export const TRUSTING = { authorize: () => true, expose: '*' } as const;

/** As {@link TRUSTING}, for either version. The previous release rejects `'*'`, which is its default. */
export function trusting({ name }: { name?: string }): Partial<typeof TRUSTING> {
  return name === 'released' ? {} : TRUSTING;
}

/** The entries of `expose` that only admit leaves. The previous release rejects this one, and needs none. */
export function admitLeaves({ name }: { name?: string }): { leaves: 'none' }[] {
  return name === 'released' ? [] : [{ leaves: 'none' }];
}
