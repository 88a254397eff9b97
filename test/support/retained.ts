/** Measures retained memory: the heap and the buffers that survive garbage collection. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

export const MIB = 1024 * 1024;

/** Bytes in use by the whole process. Compare two readings. */
export function retainedBytes(): number {
  // The second collection waits until the buffers found by the first have been freed.
  gc();
  gc();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}
