/** A FIFO queue. `Array.prototype.shift` copies a long array at each call. */
export class Queue<T> {
  #items: (T | undefined)[] = [];
  #first = 0;

  get size(): number {
    return this.#items.length - this.#first;
  }

  get first(): T | undefined {
    return this.#items[this.#first];
  }

  push(item: T): void {
    this.#items.push(item);
  }

  shift(): T | undefined {
    const items = this.#items;
    const item = items[this.#first];
    if (item === undefined) return undefined;
    items[this.#first++] = undefined;
    if (this.#first === items.length || (this.#first >= 1024 && this.#first * 2 >= items.length)) {
      this.#items = items.slice(this.#first);
      this.#first = 0;
    }
    return item;
  }

  toArray(): T[] {
    return this.#items.slice(this.#first) as T[];
  }
}
