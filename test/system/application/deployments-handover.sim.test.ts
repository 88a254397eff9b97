/** How long nobody leads in a graceful deploy with automatic voters. */
import { seeded } from '../../support/sim/seeded.js';
import { DEPLOYS, handOver } from './deployments/handover.js';

const NO_TIMEOUT = 0;

for (const name of Object.keys(DEPLOYS) as (keyof typeof DEPLOYS)[])
  seeded(6)(`locks pass on promptly when ${name}`, 12, (seed) => handOver(seed, name), NO_TIMEOUT);
