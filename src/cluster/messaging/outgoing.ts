/** Applies the schemas of the application's types to what this member sends, or passes on for a browser. */
import { shorten } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { andThen, type MaybePromise } from '../../base/now-or-later.js';
import type { MessageType, Schema } from '../../messages/message.js';
import { keyOf, type TypeKey } from '../../messages/message-types.js';
import { type Pruned, type PruneOptions, prune, pruneOrWait } from '../../messages/outgoing/prune.js';
import { decodeValue, encodeValue, type WireEnv } from '../../wire/env.js';

/** The most names of removed fields in one log line. */
const NAMES_MAX = 50;

export class Outgoing {
  readonly #logged = new Set<string>();
  readonly #recode = (data: unknown) => decodeValue(encodeValue(data ?? null, this.owner.options), this.owner.options);

  constructor(private readonly owner: { readonly options: WireEnv; readonly logger: Logger }) {}

  /**
   * Returns what to send for the data of a message or request. It skips an asynchronous schema.
   * @throws GossipError `ERR_INVALID_DATA`, `ERR_CODEC`
   */
  data(type: MessageType<unknown>, data: unknown): unknown {
    const pruned = type.schema && prune(type.schema, data, this.#options('data'));
    return pruned ? this.log('data', keyOf(type), pruned).data : data;
  }

  /** As {@link data}, for a response or a chunk. It waits for an asynchronous schema. */
  response(type: TypeKey, schema: Schema, data: unknown): MaybePromise<Pruned> {
    return andThen(pruneOrWait(schema, data, this.#options('response')), (pruned) =>
      this.log('response', type, pruned),
    );
  }

  #options(part: 'data' | 'response'): PruneOptions {
    return { recode: this.#recode, about: `the ${part} does not match its schema: ` };
  }

  /** Logs the names of removed fields, once for each type. @returns `pruned`. */
  log(part: 'data' | 'response', type: TypeKey, pruned: Pruned): Pruned {
    const subject = pruned.removed.size > 0 && `the ${part} of type ${type}`;
    if (subject && !this.#logged.has(subject)) {
      this.#logged.add(subject);
      // A browser may have chosen them.
      const fields = [...pruned.removed].slice(0, NAMES_MAX).map((name) => shorten(name, 64));
      this.owner.logger.debug(`${subject} is sent without the fields that its schema does not use`, { fields });
    }
    return pruned;
  }
}
