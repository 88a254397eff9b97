/**
 * A log in a folder, with one file for each item. Items are deleted in ascending order. So if an item is missing, and
 * the one before it still exists afterwards, that one was the last. This saves listing a large folder in each call.
 */
import { randomUUID } from 'node:crypto';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { LOG_PAGE, type LogItem, type LogPage, type LogPosition } from '../modules/backend-logs.js';
import { codeOf } from './adapter.node.js';
import { TRIM_ITEMS } from './backend.js';
import {
  ATTEMPTS_MAX,
  flushFolder,
  HEADER_BYTES,
  idOf,
  ifMissing,
  list,
  makeFolder,
  numbersOf,
  readId,
  remove,
  unlessMissing,
  writeDraft,
} from './file-access.node.js';

export class FileLog {
  readonly #drafts: string;
  /** The search for the last item starts here. */
  #known = 0;

  constructor(private readonly folder: string) {
    this.#drafts = join(folder, 'drafts');
  }

  async append(bytes: Uint8Array): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const number = await this.#link(bytes).catch(ifMissing);
      if (!number) continue;
      await flushFolder(this.folder);
      // The folders of the log and of its cluster may be new too.
      if (number === 1) for (const made of [this.folder, dirname(this.folder)]) await flushFolder(dirname(made));
      return;
    }
    throw new Error(`the files in ${this.#drafts} keep disappearing`);
  }

  /**
   * A writer that pauses must not get a number that was deleted meanwhile. So its draft exists before it chooses one,
   * and is named after the lowest that it may choose. A trim of that number deletes the draft first.
   */
  async #link(bytes: Uint8Array): Promise<number> {
    const id = randomUUID();
    makeFolder(this.folder);
    makeFolder(this.#drafts);
    const draft = join(this.#drafts, `${this.#last() + 1}.${id}.tmp`);
    try {
      await writeDraft(draft, id, bytes);
      let number = this.#last() + 1;
      while (!tryLink(draft, this.#path(number))) number++;
      return number;
    } finally {
      remove(draft);
    }
  }

  read(after: LogPosition | undefined): LogPage {
    const continues = this.#has(after);
    const page = { nowMs: Date.now(), isOwnClock: true, continues, items: [] as LogItem[], hasMore: false };
    const numbers = after && continues ? [after.number + 1] : numbersOf(list(this.folder));
    if (numbers[0] === undefined) return page;
    // A listing may also lack files that are created or deleted meanwhile.
    const beforeGap = numbers.slice(0, -1).find((number, at) => numbers[at + 1] !== number + 1 && this.#isLast(number));
    if (beforeGap) return { ...page, items: [{ number: beforeGap + 1, id: '', bytes: new Uint8Array() }] };

    for (let number = numbers[0], bytes = 0; page.items.length < LOG_PAGE.items && bytes < LOG_PAGE.bytes; number++) {
      const file = unlessMissing(() => fs.readFileSync(this.#path(number)));
      // This is the end, unless a trim has overtaken the read.
      if (!file) return { ...page, hasMore: !this.#has(page.items.at(-1) ?? after) };
      page.items.push({ number, id: idOf(file), bytes: file.subarray(HEADER_BYTES) });
      bytes += file.length;
      this.#known = Math.max(this.#known, number);
    }
    return { ...page, hasMore: true };
  }

  /** Also deletes the drafts of killed writers. @returns whether more items are left to delete. */
  trim(before: LogPosition): boolean {
    if (!this.#has(before)) return false;
    for (const name of list(this.#drafts))
      if (Number.parseInt(name, 10) < before.number) remove(join(this.#drafts, name));
    let [first, present] = [1, before.number];
    while (first < present) {
      const middle = Math.floor((first + present) / 2);
      if (this.#exists(middle)) present = middle;
      else first = middle + 1;
    }
    const end = Math.min(first + TRIM_ITEMS, before.number);
    for (let number = first; number < end; number++) remove(this.#path(number));
    if (end < before.number) return true;
    // The search misses the items below one that was deleted by hand.
    for (const number of numbersOf(list(this.folder))) if (number < end) remove(this.#path(number));
    return false;
  }

  #last(): number {
    while (this.#known > 0 && this.#exists(this.#known + 1)) this.#known++;
    if (!this.#exists(this.#known)) this.#known = numbersOf(list(this.folder)).at(-1) ?? 0;
    return this.#known;
  }

  #isLast(number: number): boolean {
    return !this.#exists(number + 1) && this.#exists(number);
  }

  #has(position: LogPosition | undefined): boolean {
    return position !== undefined && readId(this.#path(position.number)) === position.id;
  }

  #exists(number: number): boolean {
    return fs.existsSync(this.#path(number));
  }

  #path(number: number): string {
    return join(this.folder, String(number));
  }
}

/** @returns false if the path exists, so only one writer gets it. */
function tryLink(draft: string, path: string): boolean {
  try {
    fs.linkSync(draft, path);
    return true;
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return false;
    throw error;
  }
}
