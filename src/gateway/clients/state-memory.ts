/** Limits the memory that shared state keeps at a gateway for as long as browsers follow it. */
import { Unsendable } from './state-view.js';

/** The limit, as a multiple of the gateway's `memoryBytesMax`. Source: guess; by default a quarter of Node's heap. */
const FACTOR = 10;
/** One user's share of it. */
const USER_SHARE = 1 / 4;

export class StateMemory {
  #bytes = 0;
  readonly #holders = new Map<object, { readonly bytes: number; readonly user: unknown }>();
  readonly #users = new Map<unknown, number>();

  constructor(private readonly memoryBytesMax: number) {}

  /**
   * Records how much a holder keeps now. Keeping less never fails.
   * @param user - the key of an account; absent for memory that several users share.
   * @throws Unsendable, and then changes nothing.
   */
  set(holder: object, bytes: number, user?: unknown): void {
    const bytesMax = FACTOR * this.memoryBytesMax;
    const old = this.#holders.get(holder) ?? { bytes: 0, user };
    const growth = bytes - old.bytes;
    const own = user === undefined ? 0 : (this.#users.get(user) ?? 0) + (old.user === user ? growth : bytes);
    if (growth > 0 && this.#bytes + growth > bytesMax) throw full('all shared state', bytesMax);
    if (growth > 0 && own > USER_SHARE * bytesMax) throw full("this user's shared state", USER_SHARE * bytesMax);
    this.#bytes += growth;
    this.#charge(old.user, -old.bytes);
    this.#charge(user, bytes);
    if (bytes > 0) this.#holders.set(holder, { bytes, user });
    else this.#holders.delete(holder);
  }

  #charge(user: unknown, bytes: number): void {
    const sum = (this.#users.get(user) ?? 0) + bytes;
    if (sum > 0) this.#users.set(user, sum);
    else this.#users.delete(user);
  }
}

function full(what: string, bytesMax: number): Unsendable {
  const message = `${what} at the gateway would exceed ${bytesMax} bytes; raise its option memoryBytesMax`;
  return new Unsendable('ERR_OVERLOADED', message);
}
