/** The tracer of a full member, which also carries trace contexts on requests and direct messages by name. */
import { createTracer, type MemberTracer } from '../../base/tracing.js';
import { NAMED } from '../../messages/message-types.js';
import { isNativeServer } from '../../protocol/membership/row.js';
import type { Shell } from '../shell.js';

/** A context begins like an empty name, which no type has. Its length and its characters follow. */
const MARK = [0xc1, 0];
/** What a frame needs beside its payload, and room for the header of a ring. */
const OVERHEAD_BYTES = 4096;

/** Leaves neither send nor get a context, because a gateway checks their access by the name at a payload's start. */
export function memberTracer(shell: Shell): MemberTracer {
  const { tracing, limits } = shell.options;
  const bytesMax = Math.min(limits.frameBytesMax, limits.decompressedBytesMax) - OVERHEAD_BYTES;
  const hasRoom = (payload: Uint8Array, context: string) =>
    MARK.length + 1 + context.length + payload.length <= bytesMax;
  return {
    ...createTracer(tracing, (error, hook) => shell.failed(error, hook)),
    hasRoom,
    addContext(to, payload, context) {
      if (!context || !isNativeServer(shell.core.members.get(to)) || !hasRoom(payload, context)) return payload;
      const writer = shell.payloads;
      for (const byte of MARK) writer.u8(byte);
      writer.string(context, 'u8');
      writer.raw(payload);
      return writer.finish();
    },
    takeContext({ messageType, payload }, from) {
      if (messageType !== NAMED || from?.via || payload[0] !== MARK[0] || payload[1] !== MARK[1]) return undefined;
      const end = 3 + (payload[2] ?? 0);
      return { context: String.fromCharCode(...payload.subarray(3, end)), payload: payload.subarray(end) };
    },
  };
}
