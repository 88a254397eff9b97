/**
 * Before the field tests: installs missing tools, checks whether this machine allows network namespaces, and compiles the
 * member. Without namespaces, all tests are skipped.
 */
import { readFileSync } from 'node:fs';
import { transformSync } from 'esbuild';
import type { TestProject } from 'vitest/node';
import { install } from '../../../tools/runtimes/apt.mjs';
import { RUN_SEED } from '../../support/effort.js';
import { postgresPrograms } from '../../support/io/databases.js';
import { Network } from './network.js';

/** Debian's package of each tool. `dnsmasq-base` has the program alone; `dnsmasq` would also start it for the whole machine. */
const TOOLS = {
  dnsmasq: 'dnsmasq-base',
  initdb: 'postgresql',
  ip: 'iproute2',
  nft: 'nftables',
  nsenter: 'util-linux',
  'redis-server': 'redis-server',
};

export default async function setup(project: TestProject): Promise<void> {
  // The tools are in these folders, which a user's PATH often lacks.
  process.env.PATH += `:/usr/sbin:/sbin:${postgresPrograms()}`;
  const missing = await whatIsMissing();
  console.log(missing ? `skipped: field tests: ${missing}` : `SEED=${RUN_SEED} npm run test:field repeats this run`);
  const program = readFileSync(new URL('member.ts', import.meta.url), 'utf8');
  project.provide('fieldMissing', missing);
  project.provide('fieldMember', transformSync(program, { loader: 'ts', format: 'esm' }).code);
}

/** @returns why network namespaces are unavailable; empty if they work. */
async function whatIsMissing(): Promise<string> {
  if (process.platform !== 'linux') return 'network namespaces need Linux';
  if (!install(TOOLS)) return 'tools are missing';
  try {
    const network = await Network.create();
    await network.addHost('10.77.1.1');
    await network.close();
    return '';
  } catch (error) {
    return `no network namespaces: ${error instanceof Error ? error.message : error}`;
  }
}
