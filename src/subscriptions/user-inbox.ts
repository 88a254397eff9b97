/** The messages that servers send to the user of a client or leaf. The first handler subscribes to them. */
import type { MessageType } from '../messages/message.js';
import type { Subscription } from './subscription.js';
import type { Subscriptions } from './subscriptions.js';

export class UserInbox {
  /** The subscription has neither started nor failed since it was opened, or since {@link restart}. */
  isStarting = false;
  #subscription: Subscription | undefined;

  /** @param onAttempt - called whenever the subscription starts, resumes or fails. */
  constructor(
    private readonly subscriptions: Subscriptions,
    private readonly onAttempt: () => void,
  ) {}

  on(event: MessageType<unknown> | 'gap', handler: (value: never) => unknown): () => void {
    if (!this.#subscription) {
      this.isStarting = true;
      this.#subscription = this.subscriptions.openInbox(() => this.settle());
    }
    return this.#subscription.on(event as 'gap', handler as () => unknown);
  }

  /** Ends the wait for the subscription. */
  settle(): void {
    this.isStarting = false;
    this.onAttempt();
  }

  /** The application has called `reconnect()`. */
  restart(): void {
    this.isStarting = !!this.#subscription;
  }
}
