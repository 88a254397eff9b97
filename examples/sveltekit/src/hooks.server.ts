import { building } from '$app/env';

export async function init(): Promise<void> {
  if (!building) await import('./lib/server/board.ts');
}
