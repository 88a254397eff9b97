/** The reasons for a failed request that its caller may know. All other exceptions stay private. */
import { BRAND, GossipError, OverBudget, shorten } from '../base/errors.js';
import { decodeValue, encodeValue, type WireEnv } from '../wire/env.js';

const CODE_LENGTH_MAX = 64;
/** The longest reason that is read from a failed response. */
const REASON_BYTES_MAX = 8192;

/**
 * An error for the caller of a request. If a handler throws it, the caller's promise rejects with a
 * `RequestError` of the same `code`, `message` and `temporary`, and nothing is logged. The caller may be a
 * browser, so put no secrets in it. Its `cause` and stack are not sent.
 *
 * @example
 * ```ts
 * import { RequestError } from 'isogossip';
 *
 * const prices = new Map([['tea', 3]]);
 * cluster.handle(defineRequest<string, number>('prices.get'), ({ data }) => {
 *   const price = prices.get(data);
 *   if (price === undefined) throw new RequestError('NOT_FOUND', 'no such product');
 *   return price;
 * });
 * ```
 */
export class RequestError extends GossipError {
  /** The string that the handler chose. */
  // biome-ignore lint/suspicious/noExplicitAny: a subclass cannot widen the type to `string`
  declare readonly code: any;

  /**
   * @param code - 1 to 64 characters, for programs to branch on.
   * @param message - is cut to 1,200 characters when it is sent.
   * @param options - `temporary`: tells the caller that the same call may succeed later. Default: `false`. isogossip
   *   itself never repeats the request, and ignores the flag of an error from a gateway's callback.
   * @throws GossipError `ERR_OPTION`
   */
  constructor(code: string, message: string = code, options?: { cause?: unknown; temporary?: boolean | undefined }) {
    if (typeof code !== 'string' || !code || code.length > CODE_LENGTH_MAX) {
      throw new GossipError('ERR_OPTION', `the code of a RequestError must have 1 to ${CODE_LENGTH_MAX} characters`);
    }
    super(code as never, message, { ...options, temporary: options?.temporary === true });
    Object.assign(this, { name: 'RequestError' });
  }

  /** @internal */
  override get [BRAND](): string {
    return 'gossip.request';
  }
}

/**
 * Encodes the reason of a failed response.
 * @param error - a {@link RequestError}, or the `ERR_INVALID_DATA` of the request's schema.
 * @returns `undefined` if the codec fails. The caller then gets `ERR_HANDLER`.
 */
export function encodeFailure(error: GossipError, env: WireEnv): Uint8Array | undefined {
  try {
    const field = error instanceof RequestError ? 'error' : 'code';
    const flag = error.temporary && { temporary: true };
    return encodeValue({ [field]: error.code, message: shorten(error.message), ...flag }, env);
  } catch {
    return undefined;
  }
}

/** Whether a schema has refused data. Unlike an exception of the schema, the sender may know the reason. */
export function isSchemaIssue(error: unknown): error is GossipError {
  return error instanceof GossipError && error.code === 'ERR_INVALID_DATA' && error.cause === undefined;
}

/** Marks the error of a write that stays applied, so that a handler's caller is not told to repeat it. */
export function markApplied<E>(error: E): E {
  Reflect.defineProperty(Object(error), 'isApplied', { value: true });
  return error;
}

/** Whether a handler's exception makes its caller's `ERR_HANDLER` temporary. */
export function isTemporaryFailure(error: unknown): boolean {
  return error instanceof GossipError && error.temporary && !('isApplied' in error);
}

/**
 * The reasons that have no text of the handler's member, which could quote its data. A caller that does not know a reason
 * reports a permanent `ERR_HANDLER`.
 */
const REASONS = {
  codec: { code: 'ERR_CODEC' },
  memory: { code: 'ERR_CODEC', memory: true },
  temporary: { code: 'ERR_HANDLER', temporary: true },
  response: {
    code: 'ERR_INVALID_DATA',
    message: "the handler's response does not match its schema; see the log of its member",
    response: true,
  },
};

/** Tells the caller why its request has failed, and nothing about the data or the exception. */
export function encodeReason(reason: keyof typeof REASONS, env: WireEnv): Uint8Array | undefined {
  try {
    return encodeValue(REASONS[reason], env);
  } catch {
    return undefined;
  }
}

/** Tells the caller that the codec has refused a value. @returns `undefined` for any other error. */
export function encodeCodecFailure(error: unknown, env: WireEnv): Uint8Array | undefined {
  if (error instanceof OverBudget) return encodeReason('memory', env);
  return error instanceof GossipError && error.code === 'ERR_CODEC' ? encodeReason('codec', env) : undefined;
}

/** Reads the payload of a failed response. @returns `undefined` if it has no reason. */
export function readFailure(payload: Uint8Array | undefined, env: WireEnv): GossipError | undefined {
  if (!payload?.length || payload.length > REASON_BYTES_MAX) return undefined;
  try {
    const { code, error, message, temporary, response, memory } = decodeValue(payload, env) as Record<string, unknown>;
    if (code === 'ERR_CODEC') {
      const fix = memory
        ? "it has too many small objects, so split it, or raise the codec's expansionBytesMax"
        : 'use plain data without cycles, nested no deeper than its limits.depthMax';
      return new GossipError('ERR_HANDLER', `the receiver cannot decode the request or encode a result; ${fix}`);
    }
    if (code === 'ERR_HANDLER')
      return new GossipError(code, 'the handler has failed, and may succeed later; see the log of its member', {
        temporary: !!temporary,
      });
    if (typeof message !== 'string') return undefined;
    if (code !== 'ERR_INVALID_DATA') return new RequestError(error as string, message, { temporary: !!temporary });
    return new GossipError(code, response ? message : `the request does not match the receiver's schema: ${message}`);
  } catch {
    return undefined;
  }
}
