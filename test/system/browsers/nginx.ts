/** Debian's nginx as a load balancer on loopback, with the configuration in the manual. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { vi } from 'vitest';
import { install } from '../../../tools/runtimes/apt.mjs';
import { blocksOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { Program } from '../../support/io/program.js';

export interface Nginx {
  readonly url: string;
  /** The number of WebSockets that have ended. */
  ended(): number;
}

/**
 * It runs as one process, which `endAll` ends.
 * @param policy - a line for `upstream`. Default: round-robin.
 * @param locations - more blocks for `server`.
 */
export async function startNginx(
  folder: string,
  upstreams: readonly number[],
  policy = '',
  locations = '',
): Promise<Nginx> {
  process.env.PATH += ':/usr/sbin';
  if (!install({ nginx: 'nginx-light' })) throw new Error('nginx is not installed');
  const port = await freePort();
  const site = (blocksOf('docs/operate/load-balancer.md').find(({ language }) => language === 'nginx')?.code ?? '')
    .replace(/ *server \S+:3001.*\n/, '')
    .replace(/server \S+:3000(.*)/, (_, rest) => upstreams.map((one) => `server 127.0.0.1:${one}${rest}`).join('\n'))
    .replace('upstream replicas {', (start) => `${start} ${policy}`)
    .replace('listen 80;', `listen 127.0.0.1:${port}; ${locations}`);
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];
  const config = `
    daemon off;
    master_process off;
    pid nginx.pid;
    events {}
    http {
      ${temporary.map((name) => `${name}_temp_path ${name};`).join(' ')}
      log_format status '$status';
      access_log access.log status;
      ${site}
    }`;
  writeFileSync(join(folder, 'nginx.conf'), config);
  const nginx = new Program('nginx', ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr']);
  const url = `http://127.0.0.1:${port}`;
  await vi.waitFor(() => fetch(url).catch(() => Promise.reject(new Error(nginx.printed))), 15_000);
  const log = () => readFileSync(join(folder, 'access.log'), 'utf8');
  return { url, ended: () => log().match(/^101$/gm)?.length ?? 0 };
}
