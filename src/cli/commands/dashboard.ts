/** `isogossip dashboard`: serves the dashboard on loopback until the process is stopped. */
import { GossipError } from '../../base/errors.js';
import { createHandler } from '../../dashboard/handler.js';
import { serveOnLoopback } from '../../dashboard/loopback.node.js';
import type { Command } from '../command.js';

export const dashboard: Command = {
  summary: 'serve a live dashboard on loopback',
  options: { port: { type: 'string', value: 'PORT', help: 'the port on 127.0.0.1 (default: any free port)' } },
  async run({ connect, values, print, stopped }) {
    const port = String(values.port ?? 0);
    if (!/^\d+$/.test(port) || Number(port) > 65_535) {
      throw new GossipError('ERR_OPTION', `--port must be a number from 0 to 65535, not "${port}"`);
    }
    const { url, close } = await serveOnLoopback(createHandler(await connect()), Number(port));
    print(values.json ? JSON.stringify({ url }) : `The dashboard is at ${url} (press Ctrl-C to stop)`);
    await stopped();
    close();
    return 0;
  },
};
