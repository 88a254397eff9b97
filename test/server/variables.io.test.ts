/** Comments and unexpanded variables are refused, and the values of correct deployments are not. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are the mistakes under test
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readBackend } from '../../src/backend/open.node.js';
import { readArgs } from '../../src/cli/args.js';
import { readVariable, VARIABLES } from '../../src/server/environment.node.js';
import { startCluster, startServer } from '../../src/server/server.node.js';
// `startServer` loads it on demand, which would count toward a test's timeout.
import '../../src/server/start-server.node.js';
import { ROOT } from '../support/io/docs.js';
import { freePort } from '../support/io/free-port.js';

type Setting = keyof typeof VARIABLES;
const SETTINGS = Object.keys(VARIABLES) as Setting[];
const read = (setting: Setting, value: string) => readVariable({ [VARIABLES[setting]]: value }, setting);
/** The forms in which editors and `docker run --env-file` pass a value on. */
const savedForms = (value: string) => [value, `${value}\r`, ` ${value} \t`, `"${value}"\r`, `'${value}' `];

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-variables-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

test.each([
  ...['shop # secret', 'shop\t#secret', '"shop" # secret', ' # secret'].map((value) => [value, 'a comment']),
  ...['shop# secret', '"shop"# secret'].map((value) => [value, 'a comment']),
  ...['shop-%DEPLOY_ENV%', '%BACKEND_ENV%', '%DB%01'].map((value) => [value, 'a variable that was not expanded']),
  ...['${SECRET}', '$SECRET', '$secret', '$(SECRET)', '%SECRET%', '{{ secret }}'].map((name) => [
    `shop-${name}`,
    'a variable that was not expanded',
  ]),
])('every variable but the key refuses %j', (value, cause) => {
  for (const setting of SETTINGS.filter((one) => one !== 'key')) {
    for (const form of savedForms(value)) {
      expect(() => read(setting, form)).toThrow(`${VARIABLES[setting]}: it contains ${cause}`);
      expect(() => read(setting, form)).not.toThrow(/secret/i);
    }
  }
});

test.each([' #production', '"shop"#production'])('the cluster name %j has a comment', (value) => {
  expect(() => read('clusterName', value)).toThrow('it contains a comment');
});

test('a cluster name may start with #', () => {
  for (const form of ['#shop', '#shop\r', ' "#shop"']) expect(read('clusterName', form)).toBe('#shop');
});

test.each([
  'postgres://shop:pw@db/shop_%DEPLOY_ENV%',
  'file:/data/shop-${STAGE}',
  'file:/data/a@b # old',
  'postgres://shop:pw@db/shop_$STAGE',
  'postgres://shop:pw@db/shop # production',
  'postgres://shop:pw@db/shop?sslmode=verify-full # production',
  'redis://:pw@cache?db=$(NUMBER)',
])('the backend %s is refused', (url) => {
  expect(() => read('backend', url)).toThrow(/^ISOGOSSIP_BACKEND: it contains.*%23.*file:\/\/\//);
});

test('the advised escapes select the same data', async () => {
  const labelOf = async (url = '') => (await readBackend(url, 'the URL')).label;
  for (const url of ['file:///data/a # ${B}/%C%', 'postgres://db/a # ${B}%C%']) {
    const escaped = url.replace(/[#$%]/g, encodeURIComponent);
    expect(await labelOf(read('backend', escaped))).toBe(await labelOf(url));
  }
});

test('the CLI can follow the advice for a cluster name', () => {
  const env = { ISOGOSSIP_CLUSTER_NAME: 'a # b' };
  expect(() => readArgs(['member'], env)).toThrow('--cluster-name');
  expect(readArgs(['member', '--cluster-name', 'a # b'], env)).toMatchObject({ clusterName: 'a # b' });
});

const PASSWORD = 'a #b $C ${d} $(e) {{f}} %GHI% /@';
test.each<[Setting, string]>([
  ['backend', `postgres://shop:${PASSWORD}@db:5432/shop?sslmode=verify-full`],
  ['backend', `rediss://:${PASSWORD}@cache/0`],
  ['backend', 'postgres://shop@db/shop?password=a #b ${c}&options=-c search_path=$user&sslmode=require'],
  ['backend', 'postgres://db/shop$prod'],
  ['backend', 'postgres://shop@%2Fvar%2Frun%2Fpostgresql/shop'],
  ['backend', 'file:///srv/caf%C3%A9/%E2%82%ACA%20'],
  ['backend', 'file:/srv/my apps/c#/cluster'],
  ['backend', 'file:\\\\host\\c$\\cluster'],
  ['key', PASSWORD],
  ['backend', 'file:/srv/C# projects/caf%C3%A9'],
  ['clusterName', 'shop#1 {eu} 100% c#'],
  ['clusterName', '%c3%a9t%c3%a9%20shop'],
  ['join', '[fe80::1%eth0]:7946,[fe80::2%eth0]:7946'],
  ['join', 'wss://shop/gossip?token=a$B'],
])('the %s %s is kept as it is', (setting, value) => {
  for (const form of savedForms(value)) expect(read(setting, form)).toBe(value);
});

test('a key file that exists may have any path', () => {
  const path = join(temporaryFolder(), 'key #2 $A');
  writeFileSync(path, '');
  expect(read('keyFile', path)).toBe(path);
});

test.each([
  'examples/docker/compose.yaml',
  'examples/kubernetes/deployment.yaml',
  'examples/kubernetes/statefulset.yaml',
  'examples/systemd/shop.service',
])('the settings of %s pass', (file) => {
  // Kubernetes and systemd expand these two.
  const text = readFileSync(join(ROOT, file), 'utf8')
    .replace('$(POD_NAME)', 'shop-0')
    .replace(/\$\{CREDENTIALS_DIRECTORY\}(\S+).*/, '/run/credentials/shop.service$1');
  const found = [...text.matchAll(/(ISOGOSSIP_\w+)(?:=|: |\n +value: )(.+)/g)];
  expect(found.length).toBeGreaterThanOrEqual(5);
  for (const [, name, value = ''] of found) {
    const setting = SETTINGS.find((one) => VARIABLES[one] === name) ?? expect.unreachable(name);
    for (const form of savedForms(value.replaceAll('"', '')))
      expect(read(setting, form)).toBe(value.replaceAll('"', ''));
  }
});

test('the start fails, unless an option overrides the variable', async () => {
  const [clusterName, backend] = ['shop-${STAGE}', `file:${temporaryFolder()}/a # b`];
  const env = { ISOGOSSIP_CLUSTER_NAME: clusterName, ISOGOSSIP_BACKEND: backend };
  const options = { env, bind: '127.0.0.1:0', logger: {} };
  await expect(startCluster(options)).rejects.toThrow(/^ISOGOSSIP_CLUSTER_NAME: it contains a variable/);
  await expect(startCluster({ ...options, clusterName })).rejects.toThrow(/^ISOGOSSIP_BACKEND: it contains a comment/);
  await using member = await startCluster({ ...options, clusterName, backend });
  expect(member.shell.options.clusterName).toBe(clusterName);
});

test.each([
  ['startCluster', startCluster],
  ['startServer', startServer],
])('options of %s override refused addresses', async (_, start) => {
  const env = { ISOGOSSIP_JOIN: '${SEEDS}', ISOGOSSIP_BIND: '${BIND}', ISOGOSSIP_ADVERTISE: '${ADDRESS}' };
  const address = `127.0.0.1:${await freePort()}`;
  await using started = await start({ env, join: [], bind: address, advertise: address, logger: {} });
  expect(('cluster' in started ? started.cluster : started).address).toBe(address);
});
