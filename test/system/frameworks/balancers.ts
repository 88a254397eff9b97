/** Debian's load balancers on loopback, with the recipes in the manual. Only their addresses are changed. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { blocksOf, textOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { Program } from '../../support/io/program.js';
import { startNginx } from '../browsers/nginx.js';

const GUIDE = 'docs/operate/load-balancer.md';

/** Throws if the recipe has changed, because the balancer might then listen on a public address. */
function replace(recipe: string, old: string, fresh = old): string {
  if (!recipe.includes(old)) throw new Error(`the recipe lacks "${old}"`);
  return recipe.replace(old, fresh);
}

function recipeFor(name: string, replicas: readonly number[]): string {
  const code = blocksOf(GUIDE).find(({ section }) => section === name)?.code ?? '';
  return code.replace(/:300([01])\b/g, (_, at) => `:${replicas[at]}`);
}

/** The line that turns on hashing. */
export function hashingOf(name: string): string {
  const [, line] = new RegExp(`^\\| ${name} \\| \`(.*?)\``, 'm').exec(textOf(GUIDE)) ?? [];
  if (!line) throw new Error(`the guide has no hashing for ${name}`);
  return line;
}

/** Starts one process, which `endAll` ends. @returns its URL, at which it may not listen yet. */
type Start = (folder: string, replicas: readonly number[], policy?: string) => Promise<string>;

export const BALANCERS: Record<string, Start> = {
  nginx: async (folder, replicas, policy) => (await startNginx(folder, replicas, policy)).url,

  async Caddy(folder, replicas, policy) {
    const url = `http://127.0.0.1:${await freePort()}`;
    const site = replace(recipeFor('Caddy', replicas), 'example.org {', `${url} {\nbind 127.0.0.1`);
    const file = join(folder, 'Caddyfile');
    writeFileSync(file, `{\nadmin off\nauto_https off\n}\n${replace(site, 'lb_policy round_robin', policy)}`);
    new Program('caddy', ['run', '--config', file], { XDG_CONFIG_HOME: folder, XDG_DATA_HOME: folder });
    return url;
  },

  async HAProxy(folder, replicas, policy) {
    const address = `127.0.0.1:${await freePort()}`;
    const site = replace(recipeFor('HAProxy', replicas), 'bind :80', `bind ${address}`);
    const file = join(folder, 'haproxy.cfg');
    writeFileSync(file, `global\n  maxconn 400\n${replace(site, 'balance roundrobin', policy)}`);
    new Program('haproxy', ['-db', '-f', file]);
    return `http://${address}`;
  },
};
