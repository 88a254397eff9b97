/** Installs missing browsers before their tests, or stops the run. Without this, each test would wait for its timeout. */
import { installBrowsers } from '../../../tools/runtimes/apt.mjs';

export default function setup(): void {
  if (!installBrowsers()) throw new Error('Browsers are missing. The command above installs them.');
}
