/** Installs Socket.IO and React before the tests of the adapters. */
import { install } from '../../../tools/packages.mjs';

export default async function setup(): Promise<void> {
  await install('frameworks');
}
