/** The largest payload that a browser may send. Several options bound it, so errors name the one that applies. */

/** The most that a frame needs beside its payload: in the protocol of members, and in that of clients. */
export const MEMBER_FRAME_HEAD_BYTES = 2048;
export const CLIENT_FRAME_HEAD_BYTES = 300;

/** The `option` of a leaf whose own frames are smaller than what its gateway allows. */
export const OWN_FRAMES = 'own';

/**
 * Describes a payload above the limit.
 * @param option - the one that sets `bytesMax`. Gateways up to 0.8.0 do not name it.
 */
export function payloadTooLarge(what: string, bytes: number, bytesMax: number, option?: string): string {
  const limit =
    option === 'payloadBytesMax'
      ? `${optionText(option)} (${bytesMax})`
      : `the ${bytesMax} bytes that ${optionText(option)} allows`;
  return `${what} of ${bytes} bytes exceeds ${limit}${optionHint(option)}`;
}

/** Says which option that is, and whose. */
export function optionText(option = 'payloadBytesMax or limits.bytesPerS'): string {
  if (option === OWN_FRAMES) return "this leaf's limits.frameBytesMax";
  return `the ${option === 'frameBytesMax' ? 'server' : 'gateway'}'s limits.${option}`;
}

/** Ends a text that names such an option. */
export function optionHint(option?: string): string {
  return option === OWN_FRAMES || option === 'frameBytesMax' ? '' : '; startServer calls that option connectionLimits';
}
