/** Installs Socket.IO, React, Chromium and the load balancers before the tests of the adapters. */
import { install } from '../../../tools/packages.mjs';
import { install as installPrograms } from '../../../tools/runtimes/apt.mjs';

export default async function setup(): Promise<void> {
  process.env.PATH += ':/usr/sbin';
  installPrograms({ chromium: 'chromium', nginx: 'nginx-light', caddy: 'caddy', haproxy: 'haproxy' });
  await install('frameworks');
}
