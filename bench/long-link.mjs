// Throughput over a real link with 100 ms of round trip, with and without loss, beside plain TCP.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { goBuild, missingForGo } from '../tools/go.mjs';
import { openNamespace, root, startProgram } from './processes.mjs';
import { comparePair } from './ratios.mjs';

/** Documentation addresses (RFC 5737), which exist only in the two namespaces. */
const HOSTS = { near: '192.0.2.1', far: '192.0.2.2' };
const BITS_PER_S = 100e6;
const WARM_UP_MS = 3000;

/** @returns the path of the link's program, or `undefined` after a call of `skip` with the reason. */
export function buildLink(scratch, skip) {
  const folder = join(root, 'bench/peers/link');
  const reason = process.getuid() === 0 ? missingForGo(folder) : 'it needs root, for TUN devices';
  if (reason) return void skip(reason);
  goBuild(join(scratch, 'link'), ['.'], folder);
  return join(scratch, 'link');
}

/** @returns rows as `compare` makes them. A lost or reordered message fails the run. */
export async function measureLongLink({ windowMs, scratch, skipped, onProgress }) {
  const link = buildLink(scratch, (reason) => skipped.push(`longLink: ${reason}`));
  if (!link) return [];
  const peer = `TCP (${readFileSync('/proc/sys/net/ipv4/tcp_congestion_control', 'utf8').trim()})`;
  const rows = [];
  for (const loss of [0, 0.02]) {
    const time = (call) => {
      onProgress(`longLink: ${call}, ${loss * 100} % loss`);
      return transfer([link, `-loss=${loss}`, `-rate=${BITS_PER_S}`], call, windowMs);
    };
    const theirs = await time('tcp');
    for (const call of ['send', 'publish', 'broadcast']) {
      const what = `${call}(), ${loss * 100} % loss`;
      rows.push(...comparePair({ what, unit: 'ms/MB' }, peer, [[await time(call)], [theirs]]));
    }
  }
  return rows;
}

/** Sends as fast as `call` allows over a new link. @returns the milliseconds in which 1 MB arrives. */
export async function transfer(linkCommand, call, windowMs) {
  const ends = { near: await openNamespace(), far: await openNamespace() };
  const programs = [];
  const start = async (end, ...command) => {
    const program = startProgram([...ends[end].enter, ...command]);
    programs.push(program);
    await program.line('started');
    return async (name) => (await program.ask({ name, args: [] }, name)).result;
  };
  const ip = (end, ...lines) => {
    const [command, ...args] = [...ends[end].enter, 'ip', '-batch', '-'];
    execFileSync(command, args, { input: lines.join('\n') });
  };
  try {
    await start('near', ...linkCommand);
    ip('near', `link set far netns ${ends.far.pid}`);
    for (const [end, host] of Object.entries(HOSTS)) {
      ip(end, `addr add ${host}/24 dev ${end}`, `link set ${end} txqueuelen 10000 up`);
    }
    const program = (end) => [join(root, 'bench/peers/long-link.mjs'), JSON.stringify({ call, end, ...HOSTS })];
    const receiver = await start('far', process.execPath, ...program('far'));
    const sender = await start('near', process.execPath, ...program('near'));
    await (call === 'stream' ? receiver : sender)('begin');
    await sleep(WARM_UP_MS);
    const before = await receiver('received');
    await sleep(windowMs);
    const after = await receiver('received');
    if (after.bytes === before.bytes) throw new Error(`${call}: nothing arrived in ${windowMs} ms`);
    return (1e6 * (after.atMs - before.atMs)) / (after.bytes - before.bytes);
  } finally {
    for (const program of programs) program.kill('SIGKILL');
    for (const end of Object.values(ends)) end.close();
  }
}
