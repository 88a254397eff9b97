/**
 * What `docs/operate/production.md` deploys: the manifests have only fields that Kubernetes knows, their parts refer to each other, and the
 * service runs with the environment that they give it.
 */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Deployment, StatefulSet } from 'kubernetes-types/apps/v1';
import type { Service } from 'kubernetes-types/core/v1';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { defineRequest } from '../../../src/index.js';
import { VARIABLES as SERVER_VARIABLES } from '../../../src/server/environment.node.js';
import { startCluster } from '../../../src/server/server.node.js';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { ts } from '../../support/typescript.js';

const run = promisify(execFile);
const SERVICE = 'examples/docker/service.mjs';
const textOf = (path: string) => readFileSync(ROOT + path, 'utf8');
/** The variables that the service reads, itself or through `startServer`. */
const VARIABLES = [...textOf(SERVICE).matchAll(/const \{(.*)\} = process\.env/g)]
  .flatMap(([, names]) => names?.match(/\b[A-Z_]{3,}\b/g))
  .concat(Object.values(SERVER_VARIABLES));
/** Without these, a replica listens on loopback, stays alone or fails to start. */
const REQUIRED = ['ISOGOSSIP_BIND', 'ISOGOSSIP_JOIN', 'ISOGOSSIP_REPLICAS', 'ISOGOSSIP_KEY_FILE'];

const SHUTDOWN = textOf('src/server/process-shutdown.node.ts');
/** The seconds of a time that the service passes to `withShutdown`, or of its default. */
const secondsOf = (name: string) =>
  Number(new RegExp(`${name}(?::| =) ([\\d_]+)`).exec(textOf(SERVICE) + SHUTDOWN)?.[1]?.replaceAll('_', '')) / 1000;
const SHUTDOWN_S = secondsOf('noticeMs') + secondsOf('requestsMs') + secondsOf('leaveMs') + secondsOf('OVERTIME_MS');

function expectVariables(names: unknown[]): void {
  expect(VARIABLES).toEqual(expect.arrayContaining(names));
  expect(names).toEqual(expect.arrayContaining(REQUIRED));
}

const manifests = ['deployment', 'statefulset'].map((name) => {
  const documents = parseAllDocuments(textOf(`examples/kubernetes/${name}.yaml`));
  expect(documents.flatMap(({ errors, warnings }) => [...errors, ...warnings])).toEqual([]);
  return { name, objects: documents.map((document) => document.toJS()) };
});

test('Kubernetes knows each field of the manifests', () => {
  const files = new Map(
    manifests.map(({ name, objects }) => {
      const code = objects.map((value, i) => {
        const types = `kubernetes-types/${value.apiVersion === 'v1' ? 'core/v1' : value.apiVersion}`;
        return `import type { ${value.kind} } from '${types}';\nexport const object${i}: ${value.kind} = ${JSON.stringify(value, null, 1)};\n`;
      });
      return [`${ROOT}dist.docs/${name}.ts`, code.join('')];
    }),
  );
  const options = {
    strict: true,
    lib: ['lib.es5.d.ts'],
    types: [],
    module: ts.ModuleKind.ESNext,
    moduleResolution: ts.ModuleResolutionKind.Bundler,
  };
  const host = ts.createCompilerHost(options);
  const { readFile, fileExists } = host;
  host.readFile = (path) => files.get(path) ?? readFile(path);
  host.fileExists = (path) => files.has(path) || fileExists(path);
  host.directoryExists = undefined as never;
  const problems = ts.getPreEmitDiagnostics(ts.createProgram([...files.keys()], options, host));
  expect(problems.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'))).toEqual([]);
});

describe.each(manifests)('the manifest of a $name', ({ objects }) => {
  const [service, workload] = objects as [Service, Deployment | StatefulSet];
  const pod = workload.spec?.template.spec;
  const container = pod?.containers[0];

  test('the headless service finds the pods, ready or not, by UDP and TCP', () => {
    expect(service.spec).toMatchObject({ clusterIP: 'None', publishNotReadyAddresses: true });
    expect(workload.spec?.template.metadata?.labels).toMatchObject(service.spec?.selector ?? {});
    expect(workload.spec?.selector.matchLabels).toEqual(service.spec?.selector);
    const ports = service.spec?.ports?.map(({ port, protocol }) => `${port} ${protocol}`);
    expect(ports).toEqual(['7946 UDP', '7946 TCP']);
    for (const port of ports ?? []) {
      expect(container?.ports?.map(({ containerPort, protocol }) => `${containerPort} ${protocol}`)).toContain(port);
    }
    const seeds = container?.env?.find((one) => one.name === 'ISOGOSSIP_JOIN')?.value;
    expect(seeds).toBe(`${service.metadata?.name}:7946`);
  });

  test('the pod gives the service what it reads', () => {
    const names = container?.env?.map((one) => one.name).filter((one) => one !== 'POD_NAME') ?? [];
    expectVariables(names);
    const [mount] = container?.volumeMounts ?? [];
    expect(pod?.volumes?.map((volume) => volume.name)).toEqual([mount?.name]);
    expect(container?.env?.find((one) => one.name.endsWith('KEY_FILE'))?.value).toBe(`${mount?.mountPath}/cluster-key`);
    expect(container?.readinessProbe?.httpGet?.path).toBe('/gossip/ready');
    expect(container?.startupProbe?.httpGet?.path).toBe('/gossip/live');
    expect(container?.livenessProbe?.httpGet?.path).toBe('/gossip/live');
    expect(pod?.terminationGracePeriodSeconds).toBeGreaterThan(
      SHUTDOWN_S + (container?.lifecycle?.preStop?.sleep?.seconds ?? 0),
    );
  });
});

test('compose.yaml gives the service what it reads', () => {
  const { services, secrets } = parse(textOf('examples/docker/compose.yaml'));
  expectVariables(Object.keys(services.shop.environment));
  expect(services.shop.secrets).toEqual(Object.keys(secrets));
  expect(services.shop.environment.ISOGOSSIP_KEY_FILE).toBe(`/run/secrets/${services.shop.secrets[0]}`);
  expect(services.shop.environment.ISOGOSSIP_JOIN).toBe('shop:7946');
});

test('the shutdown fits the grace periods of Compose and systemd', () => {
  const compose = parse(textOf('examples/docker/compose.yaml')).services.shop.stop_grace_period;
  const systemd = /^TimeoutStopSec=(\d+)$/m.exec(textOf('examples/systemd/shop.service'))?.[1];
  for (const grace of [compose, systemd]) expect(Number.parseInt(grace, 10)).toBeGreaterThan(SHUTDOWN_S);
  expect(textOf('docs/operate/production.md')).toContain(`takes ${SHUTDOWN_S} s at most`);
});

test('the image has the files that the service imports', () => {
  const copied = /^COPY (service\.mjs.*) \.\/$/m.exec(textOf('examples/docker/Dockerfile'))?.[1]?.split(' ');
  const imported = [...textOf(SERVICE).matchAll(/from '\.\/(.*)'/g)].map(([, name]) => name);
  expect(copied).toEqual(['service.mjs', ...imported]);
});

test('the unit of systemd gives the service what it reads', () => {
  const given = textOf('examples/systemd/shop.service').matchAll(/^(?:Environment=|ExecStart=\S+env )(\w+)=/gm);
  expectVariables([...given].map(([, name]) => name));
});

test('the unit of systemd never reaches the start limit', () => {
  const pauseS = Number(/^RestartSec=(\d+)$/m.exec(textOf('examples/systemd/shop.service'))?.[1]);
  // By default, systemd refuses a sixth start within 10 s.
  expect(5 * pauseS).toBeGreaterThanOrEqual(10);
});

const VERIFIER = '/usr/bin/systemd-analyze';
test.runIf(existsSync(VERIFIER))('the unit of systemd has only settings that systemd knows', async () => {
  const { stderr } = await run(VERIFIER, ['verify', `${ROOT}examples/systemd/shop.service`]);
  // Of other units on this machine it may say something, too.
  expect(stderr.split('\n').filter((line) => line.includes('shop.service'))).toEqual([]);
});

describe('the service', () => {
  afterEach(endAll);

  test('runs alone without settings', { timeout: 60_000 }, async () => {
    const port = await freePort();
    const env = { PORT: `${port}`, SWEEP_MS: '100', REPORT_CRON: '* * * * * *' };
    const program = new Program(process.execPath, [SERVICE], env);
    await program.prints(/"sweep"/);
    await program.prints(/"report"/);
    expect(await (await fetch(`http://127.0.0.1:${port}/prices/tea`)).json()).toMatchObject({ price: 300 });
    program.kill('SIGTERM');
    expect(await program.ended, program.printed).toBe(0);
  });

  test('the printed worker finishes a request at SIGTERM', { timeout: 60_000 }, async () => {
    await using caller = await startCluster({ bind: '127.0.0.1:0', env: {}, logger: {} });
    const { code = '' } = blocksOf('docs/operate/production.md').find(({ file }) => file === 'thumbnails.mjs') ?? {};
    const worker = `${code.replace('sleep(1000,', "process.kill(process.pid, 'SIGTERM') && $&")}console.log(cluster.id, 'works');`;
    const env = { ISOGOSSIP_JOIN: caller.address };
    const program = new Program(process.execPath, ['--input-type=module', '-e', worker], env);
    const id = await program.prints(/(\S+) works/);
    await caller.waitFor({ members: 2, timeoutMs: 30_000 });
    expect(await caller.request(id, defineRequest('thumbnail'), 'cat')).toBe('small cat');
    expect(await program.ended, program.printed).toBe(0);
  });

  test('three replicas meet, are ready and leave', { timeout: 120_000 }, async () => {
    const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
    const keyFile = join(folder, 'cluster-key');
    await writeFile(keyFile, `${randomBytes(32).toString('hex')}\n`);
    const binds = await Promise.all([1, 2, 3].map(async () => `127.0.0.1:${await freePort()}`));
    const list = binds.join();
    const replicas = await Promise.all(
      binds.map(async (bind) => {
        const port = await freePort();
        const env = {
          ISOGOSSIP_BIND: bind,
          ISOGOSSIP_JOIN: list,
          ISOGOSSIP_REPLICAS: '3',
          ISOGOSSIP_CLUSTER_NAME: 'shop',
          ISOGOSSIP_KEY_FILE: keyFile,
          STATE_DIRECTORY: await mkdtemp(join(folder, 'state-')),
          PORT: `${port}`,
        };
        return { program: new Program(process.execPath, [SERVICE], env), url: `http://127.0.0.1:${port}` };
      }),
    );
    const wait = { timeout: 45_000 };
    for (const { url } of replicas) {
      await vi.waitFor(async () => expect(await (await fetch(url)).json()).toEqual({ replicas: 3 }), wait);
      await expect.poll(async () => (await fetch(`${url}/gossip/ready`)).status, wait).toBe(200);
    }
    // They read it again when it changes.
    await writeFile(keyFile, 'no key\n');
    for (const { program } of replicas) await program.prints(/the keys were not changed: key file .*hexadecimal digit/);
    const [first] = replicas;
    first?.program.kill('SIGINT');
    expect(await first?.program.ended, first?.program.printed).toBe(0);
    await endAll();
    await rm(folder, { recursive: true });
  });
});
