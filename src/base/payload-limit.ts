/** The largest payload that a browser may send. Several options bound it, so errors name the one that applies. */
import { HEAD_BYTES } from './call-window.js';

/** The most that a member's frame needs beside its payload, for header, ids, tag and cipher. */
export const MEMBER_FRAME_HEAD_BYTES = 2048;
/** The least that a browser's frame needs beside its payload. */
export const LEAF_HEAD_BYTES_MIN = 44;
export const CLIENT_HEAD_BYTES_MIN = 6;
/** A browser's burst, in seconds at its full rate. A payload must fit one burst. */
export const BURST_S = 2;
/** What a leaf's store needs. Source: twice its page, which may end with a large entry. */
export const STORE_PAYLOAD_BYTES = 256 * 1024;

/** A leaf's own limits, in place of the option that a gateway names. */
export const OWN_FRAMES = "this leaf's limits.frameBytesMax";
export const OWN_DECOMPRESSED = "this leaf's limits.decompressedBytesMax";

/** Whether a payload is so large that its frame may exceed the limit. Only such a frame needs to be measured. */
export function isNearFrame(payloadBytes: number, frameBytesMax: number): boolean {
  return payloadBytes + MEMBER_FRAME_HEAD_BYTES > frameBytesMax;
}

/** Describes a payload whose frame is above the limit. */
export function frameTooLarge(what: string, bytes: number, option = 'frameBytesMax'): string {
  return `${what} of ${bytes} bytes and its header exceed ${describe(option)[0]}`;
}

/**
 * Describes a payload above the limit.
 * @param option - the one that sets `bytesMax`.
 */
export function payloadTooLarge(what: string, bytes: number, bytesMax: number, option?: string): string {
  const [name, hint] = describe(option);
  const limit = option === 'payloadBytesMax' ? `${name} (${bytesMax})` : `the ${bytesMax} bytes that ${name} allows`;
  return `${what} of ${bytes} bytes exceeds ${limit}${hint}`;
}

/** Says which value an option needs to allow a payload. */
export function raiseText(option: string | undefined, payloadBytes: number): string {
  const [name, hint] = describe(option);
  const ofFrames = hint ? payloadBytes : payloadBytes + MEMBER_FRAME_HEAD_BYTES;
  const value = option === 'bytesPerS' ? Math.ceil((payloadBytes + HEAD_BYTES) / BURST_S) : ofFrames;
  return `raise ${name} to at least ${value}${hint}`;
}

/** Only the gateway's own options have a hint. */
function describe(option = 'payloadBytesMax or limits.bytesPerS'): [name: string, hint: string] {
  if (option.startsWith("this leaf's")) return [option, ''];
  if (option === 'frameBytesMax') return ["the server's limits.frameBytesMax", ''];
  return [`the gateway's limits.${option}`, '; startServer calls that option connectionLimits'];
}
