/** Tells whose a presence state is, because a client may change users or scopes while the page keeps its state. */

/** The time for which a client has one user and scope. A guest's login continues as that of the user who logs in. */
export interface Login {
  /** Absent for a guest, and from `reconnect()` until the next admission. */
  user?: string | undefined;
  scope?: string | undefined;
}

/** Whether what was set during a login must be kept from the next one. */
export function isOfOtherUser(login: Login, { user, scope }: Login): boolean {
  return (login.user ?? user) !== user || (login.scope ?? scope) !== scope;
}

/** A change of scope counts as a change of user. */
export function isSameUser(a: Login | undefined, b: Login | undefined): boolean {
  return a?.user === b?.user && a?.scope === b?.scope;
}
