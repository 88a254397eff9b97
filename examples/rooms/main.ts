/** Runs the guide's server with its demo login. */
import { fileURLToPath } from 'node:url';

// `npm run example` runs this file from a folder in the repository's root.
const root = new URL('..', import.meta.url);
process.env.DEMO_LOGIN ??= 'unsafe';
process.env.ISOGOSSIP_BACKEND ??= `file:${fileURLToPath(new URL('dist.rooms', root))}`;
await import(new URL('examples/rooms/poker-server.mjs', root).href);
