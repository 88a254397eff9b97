/** How much a leaf can send at once, for modules whose own messages may exceed that. */
import { HEAD_BYTES } from '../base/call-window.js';
import { MEMBER_FRAME_HEAD_BYTES, OWN_DECOMPRESSED, OWN_FRAMES } from '../base/payload-limit.js';
import type { LeafCore } from '../protocol/leaf/leaf-core.js';
import type { Cluster } from './cluster.js';

/** The largest payload that is sure to fit at the latest gateway, and the option that sets it. */
export function payloadLimitOf(leaf: Cluster): { bytesMax: number; option: string | undefined } {
  const { terms } = leaf.shell.core as LeafCore;
  const { frameBytesMax, decompressedBytesMax } = leaf.shell.options.limits;
  const ownBytes = Math.min(frameBytesMax, decompressedBytesMax) - MEMBER_FRAME_HEAD_BYTES;
  const frameRoomBytes = (terms?.frameBytesMax ?? Infinity) - HEAD_BYTES;
  if (terms && frameRoomBytes < terms.payloadBytesMax && frameRoomBytes <= ownBytes)
    return { bytesMax: frameRoomBytes, option: 'frameBytesMax' };
  if (terms && terms.payloadBytesMax <= ownBytes)
    return { bytesMax: terms.payloadBytesMax, option: terms.payloadOption };
  return { bytesMax: ownBytes, option: decompressedBytesMax < frameBytesMax ? OWN_DECOMPRESSED : OWN_FRAMES };
}
