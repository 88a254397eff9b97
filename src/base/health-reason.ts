/** An entry of `health().reasons` with its kind, so that `doctor` need not interpret the text. */

/** Members send it in their admin reports. A reader treats an unknown kind as `problem`. */
export interface HealthReason {
  /**
   * - `advice`: nothing has failed. Only `doctor` shows it, as a note.
   * - `dropped`: input was dropped, and `name` is its counter.
   * - `callback`: an access check or a schema threw on a peer's input.
   * - `module`: a problem of the module instance `name`.
   * - `seed`, `key`: a seed does not respond, or a member has another key.
   * - `problem`: anything else.
   */
  readonly kind: 'advice' | 'dropped' | 'callback' | 'module' | 'seed' | 'key' | 'problem';
  readonly name?: string | undefined;
  readonly text: string;
}

/** A plain string has the kind `problem`. */
export type HealthReasons = readonly (HealthReason | string)[];
