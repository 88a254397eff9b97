/** Storage for the `rememberPeers` option. The built-in backends are a file and IndexedDB. */

/** Custom storage for the peer addresses of the `rememberPeers` option. */
export interface PeerMemory {
  /** Returns the saved addresses, or an empty array if there are none. Rejects if reading fails. */
  load(): Promise<readonly string[]>;
  /** Replaces the saved addresses atomically. */
  save(addresses: readonly string[]): Promise<void>;
}

/** Opens the platform's storage with this name. Throws synchronously if the name is invalid. */
export type MemoryOf = (name: string) => PeerMemory | Promise<PeerMemory>;
