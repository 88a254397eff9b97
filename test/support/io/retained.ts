/** Measures the memory that stays in use after garbage collection. */
import { heapBytes } from './attack.js';

/** Heap and buffers in use, in MiB. */
export async function retainedMiB(): Promise<number> {
  heapBytes();
  // Buffers are freed after the collection that found them unused.
  await new Promise((resolve) => setImmediate(resolve));
  return (heapBytes() + process.memoryUsage().arrayBuffers) / 2 ** 20;
}
