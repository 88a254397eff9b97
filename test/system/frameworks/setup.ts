/** Installs Socket.IO, React, Chromium and nginx before the tests of the adapters. */
import { install } from '../../../tools/packages.mjs';
import { install as installPrograms } from '../../../tools/runtimes/apt.mjs';

export default async function setup(): Promise<void> {
  installPrograms({ chromium: 'chromium', nginx: 'nginx-light' });
  await install('frameworks');
}
