/** The two default limits that a client needs. Its bundle does not contain the others. */

export const FRAME_BYTES_MAX = 4 * 1024 * 1024;
export const STRING_BYTES_MAX = 1024;
