/**
 * Remembers which definition a member uses for each message type, and warns when two definitions have the same name or
 * number.
 */
import type { Logger } from '../../base/logger.js';
import { checkType } from '../../messages/message.js';
import { keyOf, type TypeKey } from '../../messages/message-types.js';
import type { Definition, Uses } from './two-definitions.js';

export class Definitions {
  readonly #uses = new Map<TypeKey, Uses>();

  /** @param kind - `message` or `request`, for the warning. */
  constructor(
    private readonly kind: string,
    private readonly owner: { readonly logger: Logger },
  ) {}

  wasSent(type: TypeKey): boolean {
    return this.#uses.get(type)?.[1] !== undefined;
  }

  /** Records a definition used to receive (0) or send (1). @throws GossipError `ERR_OPTION` if it has no type. */
  use(definition: Definition, how: 0 | 1): void {
    const key = keyOf(definition);
    const before = this.#uses.get(key) ?? [];
    if (before[how] === definition) return;
    checkType(definition.type, 0);
    const now = [...before];
    now[how] = definition;
    this.#uses.set(key, now as unknown as Uses);
    // Loaded on demand, because hardly any program defines a number twice.
    if (before.some((one) => one && one !== definition))
      import('./two-definitions.js').then(
        ({ warnOfTwo }) => warnOfTwo(this, this.kind, this.owner.logger, before, definition, how),
        () => {},
      );
  }
}
