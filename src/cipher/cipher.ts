/**
 * A cipher encrypts outgoing packets and decrypts incoming ones. It has a keyring, so that keys can be
 * rotated without downtime.
 */

/**
 * Authenticated encryption with a keyring. `seal` and `open` may be synchronous or return a promise.
 * The order of packets is preserved in both cases.
 */
export interface Cipher {
  /** The name of the algorithm, shown in errors and logs. */
  readonly name: string;
  /** The number of bytes that encryption adds to a packet (nonce and tag). */
  readonly overheadBytes: number;
  /** The keys. They can be changed while the member runs. */
  readonly keyring: Keyring;
  /** The number of packets that the whole cluster can safely encrypt with one key. Default: no limit. */
  readonly sealsMax?: number;
  /** @internal That number while a Go peer is a member, because it draws each nonce at random. */
  readonly randomSealsMax?: number;
  /** @internal The limit for the sum of all members' {@link Keyring.blocks}. */
  readonly blocksMax?: number;
  /**
   * Encrypts with the primary key and a new nonce.
   * @param associatedData - authenticated, but neither encrypted nor included in the result. May be empty.
   */
  seal(plaintext: Uint8Array, associatedData: Uint8Array): Uint8Array | Promise<Uint8Array>;
  /**
   * Decrypts with any key in the keyring. Must not throw for invalid input.
   * @returns the plaintext, or `undefined` if the data was encrypted with an unknown key, was
   *   modified, or is not encrypted.
   */
  open(sealed: Uint8Array, associatedData: Uint8Array): Uint8Array | undefined | Promise<Uint8Array | undefined>;
  /** @internal Only the WebCrypto version of `aesGcm` has this. */
  readonly webCryptoState?: {
    /** Imports the primary key. @throws GossipError `ERR_KEY` if the runtime cannot use it. */
    check(): Promise<unknown>;
    /** The calls of `seal` and `open` that have not ended. A test cluster waits for them before its time moves. */
    readonly running: ReadonlySet<Promise<unknown>>;
  };
}

/**
 * The keys of a cipher. The first one, the primary key, encrypts. All of them decrypt. A change takes
 * effect with the next packet.
 */
export interface Keyring {
  /** The number of keys. */
  readonly size: number;
  /**
   * Adds a key for decryption only. Does nothing if the key is already present.
   * @throws GossipError `ERR_KEY` for an invalid key.
   */
  add(key: Uint8Array): void;
  /**
   * Makes a key the primary key, and adds it if it is new.
   * @throws GossipError `ERR_KEY` for an invalid key.
   */
  use(key: Uint8Array): void;
  /**
   * Removes a key.
   * @throws GossipError `ERR_KEY` for the primary key: call `use` with another key first.
   */
  remove(key: Uint8Array): void;
  /**
   * Replaces all keys at once. The first becomes the primary key.
   * @throws GossipError `ERR_KEY` for an empty array or an invalid key. The keyring is then unchanged.
   */
  replace?(keys: readonly Uint8Array[]): void;
  /** The number of packets that this process has encrypted with the primary key. */
  readonly sealed?: number;
  /** @internal The size of those packets, in blocks of 16 bytes. */
  readonly blocks?: number;
  /** Returns a hash of 16 hexadecimal digits for each key, the primary key first. They are safe to show. */
  fingerprints?(): Promise<string[]>;
}

/** A built-in cipher. Its keyring implements all optional members of {@link Keyring}. */
export interface KeyedCipher extends Cipher {
  readonly keyring: Required<Keyring>;
}
