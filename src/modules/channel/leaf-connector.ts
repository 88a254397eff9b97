/** The channels of a leaf. It speaks the protocol of clients, on its own connection to its gateway. */

import { GossipError, memberClosed } from '../../base/errors.js';
import { CLIENT_REVISION } from '../../base/features.js';
import { OWN_FRAMES } from '../../base/payload-limit.js';
import { type ModuleHost, settingsOf } from '../../cluster/module-host.js';
import type { MessageType } from '../../messages/message.js';
import type { Subscription } from '../../subscriptions/subscription.js';
import { type SubscribeOptions, Subscriptions } from '../../subscriptions/subscriptions.js';
import { UserInbox } from '../../subscriptions/user-inbox.js';
import { isClientFrame, TO_CLIENT, TO_GATEWAY, type ToClient, type ToGateway } from '../../wire/client-packets.js';
import { Writer } from '../../wire/native/bytes.js';

export class LeafConnector {
  readonly subscriptions: Subscriptions;
  readonly #secret = crypto.getRandomValues(new Uint8Array(16));
  readonly #writer = new Writer();
  readonly #sendFrame: (url: string, frame: Uint8Array) => void;
  /** The connection on which the hello was sent. */
  #url: string | undefined;
  #isUsed = false;
  /** A refusal has failed the calls. The next call starts another attempt, instead of waiting for a minute. */
  #isRefused = false;
  readonly #inbox: UserInbox;
  /** The calls of `join()` and `reconnect()` that wait for the inbox. */
  readonly #waiting: (() => void)[] = [];

  constructor(private readonly host: ModuleHost) {
    const { clock, codec } = settingsOf(host.cluster);
    this.subscriptions = new Subscriptions({
      clock,
      codec,
      handlers: host.handlers,
      failed: (error, what) => host.handlerFailed(what, error),
      log: (level, message) => host.log(level, message),
      random: Math.random,
    });
    this.#sendFrame = host.shareConnection(
      (frame, url) => {
        if (!isClientFrame(frame)) return false;
        if (url === this.#url) this.#receive(TO_CLIENT.decode(frame));
        return true;
      },
      (url) => url === this.#url && this.#lost(`the connection to gateway ${url} has ended`),
    );
    const { subscriptions } = this;
    const inbox = new UserInbox(subscriptions, () => {
      for (const resolve of this.#waiting.splice(0)) resolve();
    });
    this.#inbox = inbox;
    if (host.cluster.self.via) subscriptions.admit(host.cluster.self.user);
    host.delayResponses((deadlineMs, signal) => subscriptions.waitForState(deadlineMs, [signal, host.closed]));
    host.duringLogin({
      reconnecting: () => {
        this.#lost('reconnect() was called');
        subscriptions.discard();
        inbox.restart();
      },
      listening: () => (inbox.isStarting ? new Promise<void>((resolve) => this.#waiting.push(resolve)) : undefined),
      perform: (effect) => {
        if (effect.type === 'refused') this.#refused(effect.error, effect.failsCalls);
        else if (effect.type === 'admitted') {
          this.#isRefused = false;
          subscriptions.admit(effect.user);
        }
      },
    });
    // Every admission changes the leaf's own entry.
    host.cluster.on('change', () => this.#greet());
  }

  /** A leaf that never subscribes costs its gateway nothing. */
  subscribe(channel: string, options?: SubscribeOptions): Promise<Subscription> {
    if (this.host.closed.aborted) return Promise.reject(memberClosed());
    const subscription = this.subscriptions.subscribe(channel, options);
    this.#use();
    return subscription;
  }

  /** @throws GossipError for data that cannot be encoded, as at a server. */
  publish(channel: string, type: string | number, data: unknown): Promise<void> {
    this.subscriptions.encode(data);
    if (this.host.closed.aborted) {
      const refused = Promise.reject(memberClosed());
      refused.catch((error) => this.host.handlerFailed('publish()', error));
      return refused;
    }
    const published = this.subscriptions.publish(channel, type, data);
    this.#use();
    return published;
  }

  on(event: MessageType<unknown> | 'gap', handler: (value: never) => unknown): () => void {
    if (this.host.closed.aborted) throw memberClosed();
    const remove = this.#inbox.on(event, handler);
    this.#use();
    return remove;
  }

  /** For streams, which share this connection. */
  use(): [Subscriptions, AbortSignal] {
    // After the call has been queued, so that a gateway that is too old fails it.
    queueMicrotask(() => this.#use());
    return [this.subscriptions, this.host.closed];
  }

  /** Sends a leave message, which ends the leaf's presence at once. */
  close(): void {
    this.#isUsed = false;
    this.#send({ kind: 'leave' });
    this.#url = undefined;
    this.subscriptions.close(memberClosed());
  }

  #use(): void {
    this.#isUsed = !this.host.closed.aborted;
    // If the attempt fails too, the call gets its error.
    if (this.#isRefused) this.host.cluster.join().catch(() => {});
    this.#isRefused = false;
    this.#greet();
  }

  #lost(why: string): void {
    this.#url = undefined;
    this.#abandon();
    this.subscriptions.lost(new GossipError('ERR_UNREACHABLE', why));
  }

  #refused(error: GossipError, failsCalls: boolean): void {
    const { subscriptions } = this;
    this.#isRefused = failsCalls;
    subscriptions.calls.problem = error;
    subscriptions.lost(error);
    subscriptions.clearState(error);
    if (failsCalls) subscriptions.refused(error);
  }

  /** Fails the stream calls that may have run on this connection. */
  #abandon(): void {
    this.subscriptions.calls.pause(Infinity, this);
    this.subscriptions.calls.abandon(this, 'the connection to the gateway has ended');
  }

  #greet(): void {
    const { host, subscriptions } = this;
    const url = host.gatewayUrl;
    if (!this.#isUsed || url === undefined) return;
    if (url === this.#url) return;
    this.#abandon();
    subscriptions.interrupt();
    this.#url = url;
    this.#send({ kind: 'hello', secret: this.#secret, codec: '', ticket: '', revision: CLIENT_REVISION });
  }

  #send(packet: ToGateway): void {
    // If it fails, the next connection repeats what was not confirmed.
    if (this.#url !== undefined) this.#sendFrame(this.#url, TO_GATEWAY.encode(packet, this.#writer));
  }

  /** The gateway does not know how large this leaf's own frames may be. */
  #begin(welcome: Extract<ToClient, { kind: 'welcome' }>): void {
    const { frameBytesMax } = this.host;
    const own = frameBytesMax < welcome.frameBytesMax && { frameBytesMax, frameOption: OWN_FRAMES };
    this.subscriptions.begin({ ...welcome, ...own, send: (one) => this.#send(one) });
  }

  #receive(packet: ToClient): void {
    const { subscriptions } = this;
    if (packet.kind === 'welcome') this.#begin(packet);
    else if (packet.kind === 'move') subscriptions.calls.pause(packet.lastRequest, this);
    else subscriptions.receive(packet);
  }
}
