import { createServer } from 'node:http';
import { startServer, withShutdown } from 'isogossip/server';
import { handler } from './build/handler.js'; // runs the hook `init`

const server = await startServer(); // the running server
const http = createServer(withShutdown(server, handler));
server.attach(http);
http.listen(Number(process.env.PORT ?? 3000), process.env.HOST ?? '127.0.0.1');
