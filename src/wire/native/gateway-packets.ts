/** All packet types, because a gateway communicates with both leaves and full members. */
import type { NativePacket } from '../packet.js';
import { union } from './fields.js';
import { WITH_LEAVES } from './leaf-packets.js';
import { LATER_PACKETS, OWN_PACKETS, SHARED_PACKETS } from './member-packets.js';

/** For the `packets` of a {@link NativeEnv}: those of members and leaves. */
export const ALL_PACKETS = union<'type', NativePacket>(
  'type',
  SHARED_PACKETS,
  OWN_PACKETS,
  WITH_LEAVES,
  {},
  LATER_PACKETS,
);
