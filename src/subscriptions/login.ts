/** Tells whose a presence state is, because a client may change users while the page keeps its state. */

/** The time for which a client has one user. A guest's login continues as that of the user who logs in. */
export interface Login {
  /** Absent for a guest, and from `reconnect()` until the next admission. */
  user?: string | undefined;
}

/** Whether what was set during a login must be kept from this user. */
export function isOfOtherUser(login: Login, user: string | undefined): boolean {
  return login.user !== undefined && login.user !== user;
}
