/** The numbered messages of one workload: which were accepted, which arrived, and which losses were reported. */
import type { Application, Process, Server } from '../application.js';

/** What one receiver got from one sender. */
export class Flow {
  readonly received = new Set<number>();
  last = -1;

  /** The accepted messages that did not arrive. */
  missing(accepted: Iterable<number>): number[] {
    return [...accepted].filter((n) => !this.received.has(n));
  }
}

export class Ledger {
  readonly #flows = new Map<string, Flow>();

  constructor(
    private readonly app: Application,
    private readonly what: string,
  ) {}

  flow(from: string, to: Process): Flow {
    const key = `${from} ${to.name}`;
    const flow = this.#flows.get(key) ?? new Flow();
    this.#flows.set(key, flow);
    return flow;
  }

  /** The only server that ever had a message, if it has exited. Browsers pass nothing on, so nobody can learn of the message. */
  exitedWith({ from, n }: Numbered): Server | undefined {
    const [only, other] = this.app.servers.filter((one) => one.name === from || this.flow(from, one).received.has(n));
    return other || only?.isRunning ? undefined : only;
  }

  /** Checks that a message is no duplicate, and that it is in order. */
  receive({ from, n }: Numbered, to: Process, isOrdered = true): void {
    const flow = this.flow(from, to);
    if (flow.received.has(n)) this.app.fail(`${to.name} got ${this.what} ${n} of ${from} twice`);
    else if (isOrdered && n < flow.last)
      this.app.fail(`${to.name} got ${this.what} ${n} of ${from} after ${flow.last}`);
    flow.received.add(n);
    flow.last = Math.max(flow.last, n);
  }
}

export interface Numbered {
  readonly from: string;
  readonly n: number;
  readonly padding?: Uint8Array;
}
