/** A request runs at most once, and its caller gets the right response. */
import { defineRequest } from '../../../../src/index.js';
import type { Application, Browser, Member, Process, Server, Workload } from '../application.js';

interface Call {
  readonly id: number;
  readonly bytes: number;
}

const render = defineRequest<Call, { id: number; body: Uint8Array }>('render');

export class Requests implements Workload {
  readonly expose = [render];
  readonly #handled = new Set<number>();
  #calls = 0;

  constructor(private readonly app: Application) {}

  /** @param bytes - the size of the response. */
  request(from: Member, to: Server, bytes = 100): Promise<void> {
    return this.#call(from, bytes, (call) => from.cluster.request(to.cluster.id, render, call));
  }

  async #call(from: Process, bytes: number, request: (call: Call) => Promise<{ id: number; body: Uint8Array }>) {
    const call = { id: this.#calls++, bytes };
    const { id, body } = await request(call);
    if (id !== call.id || body.length !== bytes) this.app.fail(`${from.name} got response ${id} to request ${call.id}`);
  }

  server(server: Server): void {
    server.whenHandlersAreDue(() =>
      server.cluster.handle(render, ({ data: { id, bytes } }) => {
        if (this.#handled.has(id)) this.app.fail(`request ${id} ran twice`);
        this.#handled.add(id);
        return { id, body: new Uint8Array(bytes) };
      }),
    );
  }

  member(member: Member): void {
    member.repeat('request', 1500, () => {
      const peers = member.peers();
      return member.callEach(
        this.app.servers.filter((to) => peers.includes(to)),
        (to) => this.request(member, to),
      );
    });
  }

  client(browser: Browser): void {
    browser.repeat('request', 1500, () => this.#call(browser, 100, (call) => browser.client.request(render, call)));
  }
}
