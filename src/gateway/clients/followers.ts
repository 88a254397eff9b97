/** The subscriptions that follow shared state at a gateway, by browser, so that its responses can wait for them. */

interface Feed {
  flush(): Promise<void>;
}

interface Browser {
  readonly isOfLeaf: boolean;
  readonly from: { readonly id: string };
}

export class Followers {
  size = 0;
  /** By a client's session, or by a leaf's id, since its requests do not pass through its channel session. */
  readonly #feeds = new Map<Browser | string, Set<Feed>>();

  /** @returns a function that removes it, to be called once. */
  add(session: Browser, feed: Feed): () => void {
    const key = session.isOfLeaf ? session.from.id : session;
    const feeds = this.#feeds.get(key) ?? new Set();
    this.#feeds.set(key, feeds.add(feed));
    this.size++;
    return () => {
      this.size--;
      feeds.delete(feed);
      if (feeds.size === 0) this.#feeds.delete(key);
    };
  }

  /** Sends a browser the changes so far. @returns `undefined` if it follows no state. */
  flush(browser: Browser | string): Promise<unknown> | undefined {
    const feeds = this.#feeds.get(browser);
    return feeds && Promise.all(Array.from(feeds, (feed) => feed.flush()));
  }
}
