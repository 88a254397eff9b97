/** Follows a page that has the reader save files and run commands. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { blocksOf, commandsOf, ROOT, textOf } from './docs.js';
import { freePort } from './free-port.js';
import { Program } from './program.js';

const PORT = /\b[38]0\d\d\b/g;
const ASSIGNMENT = /^\w+=/;

/** Saves the page's files and a cluster key. Free ports replace the page's own. */
export async function tutorial(page: string) {
  const ports = new Map<string, number>();
  for (const [port] of textOf(page).matchAll(PORT)) if (!ports.has(port)) ports.set(port, await freePort());
  const withPorts = (text: string) => text.replaceAll(PORT, (port) => String(ports.get(port)));

  // Inside the repository, where `isogossip` is this package.
  const folder = `${ROOT}dist.guide/${page.replaceAll('/', '-')}/`;
  rmSync(`${folder}.isogossip`, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  writeFileSync(`${folder}cluster-key`, `${randomBytes(32).toString('hex')}\n`);
  for (const { file, code } of blocksOf(page)) if (file) writeFileSync(folder + file, withPorts(code));

  /** Runs the command that contains `part`, with other arguments if they are given. `go run .` runs the binary `hello`. */
  const start = (part: string, otherArgs?: readonly string[]) => {
    const command = withPorts(commandsOf(page).find((one) => one.includes(part)) ?? '');
    const words = command.replace('go run .', `${folder}hello`).split(' ');
    const env = Object.fromEntries(words.filter((word) => ASSIGNMENT.test(word)).map((word) => word.split('=')));
    const [program = '', ...args] = words.filter((word) => !ASSIGNMENT.test(word));
    return new Program(program === 'node' ? process.execPath : program, otherArgs ?? args, env, folder);
  };
  return { folder, withPorts, start };
}
