import { createServer } from 'node:http';
import { startServer } from 'isogossip/server';
import { handler } from './build/handler.js'; // runs the hook `init`

const server = await startServer(); // the running server
const http = createServer(handler);
server.attach(http);
http.listen(Number(process.env.PORT ?? 3000), process.env.HOST ?? '127.0.0.1');
for (const signal of ['SIGTERM', 'SIGINT'])
  process.once(signal, () => server.close().then(() => http.close(() => process.exit())));
