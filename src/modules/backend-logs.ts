/** The append-only logs in which a member's backend keeps durable stores. */
import { perMember } from '../cluster/module-host.js';
import type { Cluster } from '../index.js';

/** A page ends with the item that reaches one of these. Source: guess; locks and the relay wait behind a page. */
export const LOG_PAGE = { items: 1000, bytes: 512 * 1024 };

/** An item's place. The id is unique, and distinguishes it from an item with the same number in a log that was lost. */
export interface LogPosition {
  readonly number: number;
  readonly id: string;
}

export interface LogItem extends LogPosition {
  readonly bytes: Uint8Array;
}

export interface LogPage {
  /** The backend's wall clock, in Unix milliseconds. */
  readonly nowMs: number;
  /** That clock is this host's own, so it cannot confirm an expiry. */
  readonly isOwnClock?: boolean;
  /** The log has the given position, and the items follow it. Otherwise they are its oldest ones. */
  readonly continues: boolean;
  readonly items: readonly LogItem[];
  /** If false, the reader has passed every item whose append resolved before this read began. */
  readonly hasMore: boolean;
}

/**
 * Items have consecutive numbers from 1, and become visible whole and in that order. A missing log is empty. Calls may
 * overlap. They reject with `ERR_CLOSED`, or with `ERR_UNREACHABLE`, after which they may still take effect at any time.
 */
export interface Logs {
  readonly label: string;
  /** Why the backend cannot be used now. It has been logged. */
  readonly problem: string | undefined;
  /** Resolves when the backend has committed the item. */
  appendLog(name: string, bytes: Uint8Array): Promise<void>;
  /** @throws GossipError `ERR_STORAGE`: an item is missing between two others. */
  readLog(name: string, after: LogPosition | undefined): Promise<LogPage>;
  /** Deletes the items before a position, oldest first and not atomically. Does nothing if the log lacks that position. */
  trimLog(name: string, before: LogPosition): Promise<void>;
  /** The default of a store's `allowLossyBackend`. */
  readonly allowsLossy?: boolean;
  /**
   * The settings with which the backend loses logs in ordinary use, with their fixes. Call it after a read.
   * @throws GossipError `ERR_UNREACHABLE`: read again first.
   */
  lossySettings?(): Promise<string | undefined>;
  /** False if copies of a log that take up to `bytes` could fill the backend. */
  hasRoom?(bytes: number): Promise<boolean>;
}

/** @returns `undefined` unless the member has a backend, or belongs to a test cluster. */
export function logsOf(cluster: Cluster): Logs | undefined {
  return perMember<Logs | undefined>(cluster, 'logs', () => undefined);
}

export function setLogs(cluster: Cluster, logs: Logs): void {
  perMember(cluster, 'logs', () => logs);
}

/** False in a test cluster, whose members have logs but no lock records. */
export function hasBackend(cluster: Cluster): boolean {
  return perMember<unknown>(cluster, 'records', () => undefined) !== undefined;
}
