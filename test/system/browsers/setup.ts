/** Installs missing browsers before their tests, or stops the run. Without this, each test would wait for its timeout. */
import { BROWSER_PACKAGES, installBrowsers } from '../../../tools/runtimes/apt.mjs';

export default function setup(): void {
  if (installBrowsers()) return;
  throw new Error(`Browsers are missing. On Debian, run: sudo apt-get install ${BROWSER_PACKAGES.join(' ')}`);
}
