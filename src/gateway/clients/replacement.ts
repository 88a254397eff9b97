/** The data that `onPublish` has put in place of a message's own. It passes the same schema and limits. */
import { GossipError } from '../../base/errors.js';
import { andThen, type MaybePromise, settle } from '../../base/now-or-later.js';
import type { Shell } from '../../cluster/shell.js';
import { type ConnectionLimits, tooLarge } from '../admission.js';

interface Rules {
  readonly limits: ConnectionLimits;
  /** Applies the schema. @returns the payload without the fields that it does not use. @throws GossipError */
  validate(payload: Uint8Array): MaybePromise<{ readonly payload: Uint8Array }>;
  /** Counts it against the sender's account. */
  charge(payload: Uint8Array): void;
}

/** Whether a schema has thrown or taken too long, which says nothing about the data. */
export function isSchemaFailure({ code, cause }: GossipError): boolean {
  return code === 'ERR_TIMEOUT' || (code === 'ERR_INVALID_DATA' && cause !== undefined);
}

export class Replacement {
  /** The first failure, as the sender may see it. No later call repairs it. */
  failure: GossipError | undefined;
  #payload: Uint8Array | undefined;
  /** An asynchronous schema may finish an earlier call last. */
  #calls = 0;
  /** A promise while an asynchronous schema runs. It never rejects. */
  #checked: unknown;

  constructor(
    private readonly shell: Shell,
    private readonly rules: Rules,
  ) {}

  /** @throws GossipError, so that `onPublish` does not go on to save the message. */
  set(data: unknown): void {
    const checked = settle(
      () => this.#check(data),
      () => {},
      (error) => this.#fail(error as GossipError),
    );
    this.#checked = andThen(this.#checked, () => checked);
    if (this.failure) throw this.failure;
  }

  /** Returns the latest data, once all of it is validated. @throws GossipError */
  result(): MaybePromise<Uint8Array | undefined> {
    return andThen(this.#checked, () => {
      if (this.failure) throw this.failure;
      return this.#payload;
    });
  }

  #check(data: unknown): unknown {
    const { limits, validate, charge } = this.rules;
    const payload = this.shell.encode(data);
    if (payload.length > limits.payloadBytesMax)
      throw new GossipError('ERR_TOO_LARGE', tooLarge('data', payload.length, limits));
    charge(payload);
    const call = ++this.#calls;
    return andThen(validate(payload), (valid) => {
      if (call === this.#calls) this.#payload = valid.payload;
    });
  }

  /** Only the log gets the reason, which may quote the server's data. */
  #fail(error: GossipError): void {
    this.shell.failed(error, 'message.replace');
    const code = error.code === 'ERR_TOO_LARGE' ? error.code : 'ERR_INVALID_DATA';
    const message = 'onPublish could not replace the data; see the log of the gateway';
    this.failure ??= new GossipError(code, message, { temporary: isSchemaFailure(error) });
  }
}
