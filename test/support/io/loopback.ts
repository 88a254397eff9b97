/** Linux and Windows treat all of 127.0.0.0/8 as loopback. macOS has only 127.0.0.1. */
import { createServer } from 'node:net';
import type { TestContext } from 'vitest';

/** Skips a test, with the reason, where 127.0.0.2 cannot be bound. */
export async function needsLoopbackRange({ skip }: TestContext): Promise<void> {
  const server = createServer();
  const isMissing = await new Promise<boolean>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) =>
      error.code === 'EADDRNOTAVAIL' ? resolve(true) : reject(error),
    );
    server.listen(0, '127.0.0.2', () => server.close(() => resolve(false)));
  });
  if (isMissing) skip('127.0.0.2 cannot be bound: this system has only 127.0.0.1 as loopback');
}
