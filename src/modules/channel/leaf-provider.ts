/** The calls of `Channels` at a leaf, which go through its gateway and are authorized there. */
import { GossipError } from '../../base/errors.js';
import { ModuleHost, outgoingOf } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';
import { checkType, type MessageType } from '../../messages/message.js';
import { keyOf } from '../../messages/message-types.js';
import type { Subscription } from '../../subscriptions/subscription.js';
import { LeafConnector } from './leaf-connector.js';
import type { ChannelProvider, SubscribeOptions } from './provider.js';

/** How long `leave()` waits for messages to be confirmed. */
const FLUSH_MS = 2000;

export class LeafProvider implements ChannelProvider {
  readonly #host: ModuleHost;
  readonly connector: LeafConnector;

  constructor(cluster: Cluster) {
    const host = new ModuleHost(cluster, { kind: 'channels' });
    this.#host = host;
    this.connector = new LeafConnector(host);
    const close = () => {
      this.connector.close();
      host.detach();
    };
    // The wait ends with the timeout of `leave()`, which closes the member.
    host.closed.addEventListener('abort', close);
    host.onLeave(() => (host.closed.aborted ? undefined : this.#flush().then(close)));
  }

  async subscribe(
    name: string,
    { user, ...options }: SubscribeOptions,
    open: Set<Subscription>,
  ): Promise<Subscription> {
    if (user !== undefined)
      throw new GossipError('ERR_OPTION', "a leaf's user is set by its gateway; remove option user");
    const subscription = await this.connector.subscribe(name, options);
    // Clients share the subscription's own function, and apply no schema.
    const { publish } = subscription;
    subscription.publish = (message, data) =>
      this.#applySchema(message, data, (used) => publish(message, used as typeof data));
    open.add(subscription);
    subscription.on('closed', () => open.delete(subscription));
    return subscription;
  }

  publish(name: string, message: MessageType<unknown>, data: unknown): Promise<void> {
    return this.#applySchema(message, data, (used) => this.connector.publish(name, keyOf(message), used));
  }

  /** Invalid data rejects the promise, as it does when the gateway finds it. */
  #applySchema(message: MessageType<unknown>, data: unknown, publish: (used: unknown) => Promise<void>): Promise<void> {
    checkType(message?.type, 0);
    let used: unknown;
    try {
      used = outgoingOf(this.#host.cluster).data(message, data);
    } catch (error) {
      const refused = Promise.reject(error);
      refused.catch(() => this.#host.handlerFailed('publish()', error));
      return refused;
    }
    return publish(used);
  }

  on(event: MessageType<unknown> | 'gap', handler: (value: never) => unknown): () => void {
    return this.connector.on(event, handler);
  }

  sendToUser(): never {
    throw onlyAtServers('sendToUser');
  }

  refresh(): never {
    throw onlyAtServers('refresh');
  }

  count(): never {
    throw onlyAtServers('count');
  }

  isOnline(): never {
    throw onlyAtServers('isOnline');
  }

  async revoke(): Promise<void> {
    throw new GossipError('ERR_REFUSED', 'a leaf cannot revoke access; call revoke() on a server');
  }

  declareServerOnly(): void {
    throw new GossipError('ERR_OPTION', 'a leaf cannot declare channels server-only; remove option serverOnly');
  }

  async #flush(): Promise<void> {
    await this.#host.within(this.connector.subscriptions.flushed(), FLUSH_MS);
  }
}

function onlyAtServers(call: string): GossipError {
  return new GossipError('ERR_REFUSED', `a leaf cannot call ${call}(); call it on a server`);
}
