/** Records in memory, which replace a backend for the locks of a test cluster. */

/** Each call takes effect before it returns. */
export class MemoryRecords {
  readonly label = 'memory';
  readonly problem = undefined;
  readonly losesNothing = true;
  readonly #records = new Map<string, { version: string; value: string }>();
  #writes = 0;

  constructor(private readonly unixMs: () => number) {}

  async read(name: string, known: string | undefined) {
    const { version, value } = this.#records.get(name) ?? {};
    return { nowMs: this.unixMs(), version, value: version === known ? undefined : value };
  }

  async write(name: string, expected: string | undefined, value: string): Promise<string | undefined> {
    if (this.#records.get(name)?.version !== expected) return undefined;
    const version = String(++this.#writes);
    this.#records.set(name, { version, value });
    return version;
  }
}
