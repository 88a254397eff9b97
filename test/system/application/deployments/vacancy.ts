/** Measures how long nobody holds a lock or a leadership. */
import type { Application, Process } from '../application.js';

export class Vacancy {
  #holder: { readonly by: Process } | undefined;
  #sinceMs = 0;
  #longestMs = 0;

  constructor(private readonly app: Application) {}

  get isTaken(): boolean {
    return this.#holder?.by.isRunning === true;
  }

  /** The longest time without a holder since `reset()`, including the present one. It does not notice crashes. */
  get longestMs(): number {
    return Math.max(this.#longestMs, this.#holder ? 0 : this.app.nowMs - this.#sinceMs);
  }

  reset(): void {
    this.#longestMs = 0;
    this.#sinceMs = this.app.nowMs;
  }

  /** @returns the function that ends this hold. */
  taken(by: Process): () => void {
    const holder = { by };
    this.#longestMs = this.longestMs;
    this.#holder = holder;
    return () => {
      if (this.#holder !== holder) return;
      this.#holder = undefined;
      this.#sinceMs = this.app.nowMs;
    };
  }
}
