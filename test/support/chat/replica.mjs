// Serves the application over HTTP. The arguments are the host and the port.
import { createServer } from 'node:http';
import process from 'node:process';
import { server } from './app.mjs';

const [host, port] = process.argv.slice(2);
const http = createServer((_request, response) => response.end('your page\n'));
server.attach(http);
http.listen(Number(port), host, () => console.log('listening'));
process.once('SIGTERM', () => server.close().then(() => http.close()));
