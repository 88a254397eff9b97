/** Records which fields a schema reads. It sees proxies of a copy, because the application's data may be frozen. */
import { copy, type Fields, isContainer, isInstance, keysOf, own, partsOf } from './values.js';

/** The traps of one object's proxy. */
class Traps implements ProxyHandler<Fields> {
  /** The keys that were read. `true`: through the output, which so has the object itself. */
  readonly keys = new Map<PropertyKey, boolean>();

  constructor(private readonly reads: Reads) {}

  /** Copies a field when it is first read, so that the unread ones cost nothing. */
  #read(target: Fields, key: PropertyKey): PropertyKey {
    if (!this.keys.has(key) && typeof own(target, key) === 'object') target[key] = this.reads.watch(target[key]);
    this.keys.set(key, this.reads.isInOutput);
    return key;
  }

  get(target: Fields, key: PropertyKey): unknown {
    return target[this.#read(target, key)];
  }

  has(target: Fields, key: PropertyKey): boolean {
    return this.#read(target, key) in target;
  }

  getOwnPropertyDescriptor(target: Fields, key: PropertyKey): PropertyDescriptor | undefined {
    return Object.getOwnPropertyDescriptor(target, this.#read(target, key));
  }

  ownKeys(target: Fields): string[] {
    return Reflect.ownKeys(target).map((key) => this.#read(target, key) as string);
  }
}

export class Reads {
  isInOutput = false;
  /** Whether the output has a closure or an instance, which could hide an object of the input. */
  isHiding = false;
  /** By the object that was copied. */
  readonly objects = new Map<Fields, Traps>();

  /** Returns a copy of a value, in which each object is a proxy. */
  watch(source: unknown): unknown {
    if (!isContainer(source)) return copy(source);
    if (Array.isArray(source)) return source.map((item) => this.watch(item));
    const traps = new Traps(this);
    this.objects.set(source, traps);
    return new Proxy({ ...source }, traps);
  }

  /** Reads all of an output, so that the objects which have reached it unchanged stay whole. */
  keep(output: unknown, seen = new Set<unknown>()): void {
    this.isInOutput = true;
    if (Object(output) !== output || seen.has(output)) return;
    seen.add(output);
    const parts = partsOf(output);
    if (parts) for (const key of keysOf(parts)) this.keep(parts[key], seen);
    this.isHiding ||= !parts || isInstance(output);
  }
}
