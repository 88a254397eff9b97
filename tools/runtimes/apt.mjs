/** Finds and installs programs from the Linux distribution, mainly browsers. */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** Debian's package of each program. */
const PACKAGES = {
  chromium: 'chromium',
  'firefox-esr': 'firefox-esr',
  WebKitWebDriver: 'webkit2gtk-driver',
  Xvfb: 'xvfb',
};

/** apt waits for ever for a server that sends slowly. */
const INSTALL_MS_MAX = 1_200_000;

const find = (name) =>
  (process.env.PATH ?? '')
    .split(delimiter)
    .map((folder) => join(folder, name))
    .find((path) => existsSync(path));

/** The path of a program. @throws an error that says which package has it. */
export function program(name) {
  const path = find(name);
  if (path) return path;
  throw new Error(`${name} is not there: apt-get install --no-install-recommends ${PACKAGES[name]}`);
}

/** The path of WebKitGTK's browser, which is in an architecture-specific folder and not in the PATH. */
export function miniBrowser() {
  const path = readdirSync('/usr/lib')
    .map((folder) => `/usr/lib/${folder}/webkit2gtk-4.1/MiniBrowser`)
    .find((file) => existsSync(file));
  if (path) return path;
  throw new Error(`MiniBrowser is not there: apt-get install --no-install-recommends ${PACKAGES.WebKitWebDriver}`);
}

/** Debian's packages of all browsers. */
export const BROWSER_PACKAGES = Object.values(PACKAGES);

/** Installs the browsers that are missing. */
export const installBrowsers = () => install(PACKAGES);

/**
 * Installs missing packages if that needs no password prompt. Otherwise prints the command to run.
 * @param {Record<string, string>} packages - Debian's package of each program.
 * @returns whether all programs are there.
 */
export function install(packages) {
  const missing = Object.keys(packages).filter((name) => !find(name));
  if (missing.length === 0) return true;
  const command = `apt-get install -y --no-install-recommends ${[...new Set(missing.map((name) => packages[name]))].join(' ')}`;
  const shell = (line) =>
    spawnSync('sh', ['-c', line], { stdio: ['ignore', 'ignore', 'inherit'], timeout: INSTALL_MS_MAX }).status === 0;
  const isRoot = process.getuid?.() === 0;
  if (isRoot || shell('sudo -n true 2>/dev/null')) {
    const sudo = isRoot ? '' : 'sudo -n ';
    console.log(`${sudo}${command}`);
    if (shell(`${sudo}apt-get update -qq && DEBIAN_FRONTEND=noninteractive ${sudo}${command} -qq`)) return true;
  }
  console.error(`${missing.join(', ')} missing. On Debian and Ubuntu this installs them:\n\n  sudo ${command}\n`);
  return false;
}
