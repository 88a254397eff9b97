/** A gateway with channels in a Durable Object. The worker before it runs the scenario for `?gateway=URL`. */
import { connect } from '../../../src/client/index.js';
import {
  type HibernatableSocket,
  type HibernatingWebSockets,
  type HibernationContext,
  hibernatingWebSockets,
} from '../../../src/transport/websocket/hibernation.js';
import { runScenario } from '../../client/scenario.js';
import { startScenarioGateway } from '../../client/scenario-gateway.js';

// workerd does not start if this uses a timer, randomness or an AbortController.
connect('/gossip').on('status', () => {});

export class Member {
  #sockets: HibernatingWebSockets | undefined;

  constructor(context: HibernationContext & { blockConcurrencyWhile(work: () => Promise<void>): void }) {
    context.blockConcurrencyWhile(async () => {
      const { gateway } = await startScenarioGateway({ url: 'wss://example.com/' });
      this.#sockets = hibernatingWebSockets(context, gateway);
    });
  }

  fetch(request: Request): Response | undefined {
    return this.#sockets?.upgrade(request);
  }

  webSocketMessage(socket: HibernatableSocket, message: string | ArrayBuffer): void {
    this.#sockets?.webSocketMessage(socket, message);
  }

  webSocketClose(socket: HibernatableSocket, code: number, reason: string): void {
    this.#sockets?.webSocketClose(socket, code, reason);
  }
}

interface Env {
  MEMBER: { idFromName(name: string): unknown; get(id: unknown): { fetch(request: Request): Promise<Response> } };
}

export default {
  async fetch(request: Request, { MEMBER }: Env): Promise<Response> {
    const gateway = new URL(request.url).searchParams.get('gateway');
    if (gateway) return Response.json(await runScenario(gateway));
    return MEMBER.get(MEMBER.idFromName('one')).fetch(request);
  },
};
