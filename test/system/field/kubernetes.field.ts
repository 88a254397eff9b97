/**
 * The service of `examples/docker` with the environment of the StatefulSet in `examples/kubernetes`: each pod is a host, the headless
 * Service is a name with the address of each, and an update replaces pod after pod.
 */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { StatefulSet } from 'kubernetes-types/apps/v1';
import { parseAllDocuments } from 'yaml';
import { test } from './field.js';
import type { Host } from './network.js';

const manifest = readFileSync('examples/kubernetes/statefulset.yaml', 'utf8');
const set = parseAllDocuments(manifest)[1]?.toJS() as StatefulSet;
const variables = set.spec?.template.spec?.containers[0]?.env ?? [];

/** Exits with 0 if the pod is ready and knows the others. */
const PROBE = `
const get = (path) => fetch('http://127.0.0.1:8080' + path).catch(() => process.exit(1));
process.exit((await get('/gossip/ready')).ok && (await (await get('/')).json()).replicas === 3 ? 0 : 1);`;

interface Pod {
  host: Host;
  process: ChildProcess;
  printed: string;
}

test('a StatefulSet re-elects a leader in a rolling update', { timeout: 240_000 }, async ({ field, expect }) => {
  const hosts: Host[] = [];
  /** The pods that have led, in order. */
  const leaders: number[] = [];
  await field.network.writeFile('cluster-key', `${'0f'.repeat(32)}\n`);

  const start = async (index: number): Promise<Pod> => {
    const name = `shop-${index}`;
    const host = await field.host();
    hosts[index] = host;
    await field.serve([host], `${name}.shop-members.test`);
    await field.serve(hosts.filter(Boolean), 'shop-members.test');
    const given: Record<string, string> = { POD_NAME: name, ISOGOSSIP_KEY_FILE: '/mnt/cluster-key' };
    const environment = variables.map((one) => {
      const value = given[one.name] ?? one.value ?? '';
      // Kubernetes completes short names with a search domain.
      return `${one.name}=${value.replace('$(POD_NAME)', name).replaceAll('shop-members:', 'shop-members.test:')}`;
    });
    const command = [
      'env',
      `--chdir=${process.cwd()}`,
      ...environment,
      process.execPath,
      'examples/docker/service.mjs',
    ];
    const pod: Pod = { host, process: host.spawn(command), printed: '' };
    for (const stream of [pod.process.stdout, pod.process.stderr]) {
      stream?.setEncoding('utf8').on('data', (text: string) => {
        pod.printed += text;
        if (text.includes('"elected"')) leaders.push(index);
        field.tell(`${name}: ${text.trimEnd()}`);
      });
    }
    return pod;
  };
  const isBack = async (host: Host) => {
    const [status] = await once(host.spawn([process.execPath, '--input-type=module', '--eval', PROBE]), 'exit');
    return status === 0;
  };
  const waitFor = async (what: string, holds: () => boolean | Promise<boolean>) => {
    await expect.poll(holds, { timeout: 60_000, interval: 500, message: what }).toBe(true);
  };

  const pods = [await start(0), await start(1), await start(2)];
  await waitFor('one leads', () => leaders.length > 0);
  for (const index of [2, 1, 0]) {
    const old = pods[index] as Pod;
    const changes = leaders.length;
    const isLeader = leaders.at(-1) === index;
    const ended = once(old.process, 'close');
    old.process.kill('SIGTERM');
    expect((await ended)[0], old.printed).toBe(0);
    await old.host.remove();
    pods[index] = await start(index);
    await waitFor(`shop-${index} is back`, () => isBack(hosts[index] as Host));
    if (isLeader) await waitFor('another one leads', () => leaders.length > changes);
    await field.pause(set.spec?.minReadySeconds ?? 0);
  }
  // The first leader has left, too.
  expect(leaders.length).toBeGreaterThan(1);
});
