/** Logs in memory, which replace a backend for the durable stores of a test cluster. */
import { LOG_PAGE, type LogItem, type LogPage, type LogPosition, type Logs } from '../modules/backend-logs.js';

/** Each call takes effect before it returns. */
export class MemoryLogs implements Logs {
  readonly label = 'memory';
  readonly problem = undefined;
  /** By the name of their log. */
  readonly items = new Map<string, LogItem[]>();
  appends = 0;

  constructor(private readonly unixMs: () => number) {}

  async appendLog(name: string, bytes: Uint8Array): Promise<void> {
    const log = this.items.get(name) ?? [];
    log.push({ number: (log.at(-1)?.number ?? 0) + 1, id: String(++this.appends), bytes: new Uint8Array(bytes) });
    this.items.set(name, log);
  }

  async readLog(name: string, after: LogPosition | undefined): Promise<LogPage> {
    const log = this.items.get(name) ?? [];
    const start = log.findIndex(({ id }) => id === after?.id) + 1;
    const items: LogItem[] = [];
    let bytes = 0;
    for (const item of log.slice(start, start + LOG_PAGE.items)) {
      items.push({ ...item, bytes: item.bytes.slice() });
      bytes += item.bytes.length;
      if (bytes >= LOG_PAGE.bytes) break;
    }
    return { nowMs: this.unixMs(), continues: start > 0, items, hasMore: start + items.length < log.length };
  }

  async trimLog(name: string, before: LogPosition): Promise<void> {
    const log = this.items.get(name) ?? [];
    const count = log.findIndex(({ id }) => id === before.id);
    if (count > 0) log.splice(0, count);
  }
}
