/**
 * What this repository uses of workerd's module. Cloudflare's own types cannot share a program with those of Node and
 * the DOM. Applications have them, and `test/cloudflare/types.processes.test.ts` compiles a room with them.
 */
declare module 'cloudflare:workers' {
  export const env: unknown;
  export abstract class DurableObject<Env = unknown> {
    protected ctx: import('../src/cloudflare/platform.js').ObjectState;
    protected env: Env;
    constructor(ctx: import('../src/cloudflare/platform.js').ObjectState, env: Env);
  }
}
