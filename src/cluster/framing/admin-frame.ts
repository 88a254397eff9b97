/** The first byte of admin frames. It is a version of the native format that no release uses. */
export const ADMIN_FRAME = 15;
