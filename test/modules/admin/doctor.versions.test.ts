/** The doctor with real members: lost large packets, a duplicate id and a stalled event loop. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { describe, type TestContext, test, vi } from 'vitest';
import type { Cluster, ClusterOptions, Transport } from '../../../src/index.js';
import { connectAdmin } from '../../../src/modules/admin/admin.js';
import { freePort } from '../../support/io/free-port.js';
import { describeReleases, today, type Version } from '../../system/versions/versions.js';

const MTU = 1400;
const logger = { debug() {}, info() {}, warn() {}, error() {} };

function setUp({ onTestFinished }: TestContext, version: Version = today) {
  const socket = (options = {}) => version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0', ...options });
  const members: Cluster[] = [];

  async function start(options: Partial<ClusterOptions> = {}): Promise<Cluster> {
    const join = members[0]?.address ?? [];
    const cluster = await version['.'].createCluster({ transport: socket(), join, logger, ...options });
    onTestFinished(() => cluster.close());
    members.push(cluster);
    return cluster;
  }

  /** A transport behind a proxy whose connections go silent at the first large packet in one direction. */
  async function behindTunnel(loses: () => 'in' | 'out' | undefined): Promise<Transport> {
    const [front, back] = [await freePort(), await freePort()];
    const pass = (from: Socket, to: Socket, direction: 'in' | 'out') => {
      let isStuck = false;
      from.on('data', (bytes) => {
        isStuck ||= bytes.length > MTU && loses() === direction;
        if (!isStuck) to.write(bytes);
      });
      from.on('error', () => {}).on('close', () => to.destroy());
    };
    const proxy = createServer({ noDelay: true }, (outer) => {
      const inner = connect({ host: '127.0.0.1', port: back, noDelay: true });
      pass(outer, inner, 'in');
      pass(inner, outer, 'out');
    });
    await once(proxy.listen(front, '127.0.0.1'), 'listening');
    onTestFinished(() => void proxy.close());
    return socket({ bind: `127.0.0.1:${back}`, advertise: `127.0.0.1:${front}`, tcpOnly: true });
  }

  /** Leaves out stalls by default, because a busy host causes real ones. */
  async function doctor({ stalls = false } = {}) {
    const transport = today['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
    const admin = await connectAdmin({ transport, join: [members[0]?.address as string], timeoutMs: 2000 });
    const { findings } = await admin.doctor().finally(() => admin.close());
    return findings.filter(({ code }) => (code === 'event-loop-stalled') === stalls);
  }

  const joined = () => Promise.all(members.map((one) => one.waitFor({ members: members.length })));
  return { socket, start, behindTunnel, doctor, joined };
}

function declare(version: Version): void {
  test.concurrent.for(['in', 'out'] as const)(
    'finds large packets lost on the way %s, until they pass',
    { timeout: 60_000 },
    async (direction, context) => {
      const { start, behindTunnel, doctor, joined } = setUp(context, version);
      let lost: typeof direction | undefined;
      const members = [
        await start(),
        await start(),
        await start({ transport: await behindTunnel(() => lost) }),
      ] as const;
      await joined();
      lost = direction;
      const message = new RegExp(`^large TCP packets .*${direction === 'in' ? 'to' : 'from'} ${members[2].address}`);
      context
        .expect(await doctor())
        .toMatchObject([
          { code: 'large-packets-lost', members: [members[2].id], message: context.expect.stringMatching(message) },
        ]);
      context.expect(members.flatMap((one) => one.health().reasons)).toEqual([]);
      lost = undefined;
      context.expect(await doctor()).toEqual([]);
    },
  );

  test.concurrent('reports a duplicate id once', async (context) => {
    const { start, doctor, joined } = setUp(context, version);
    const [, original] = [await start(), await start()];
    await joined();
    await start({ id: original.id });
    await vi.waitUntil(() => original.health().reasons.join().includes('two processes'), { timeout: 10_000 });
    const message = context.expect.stringContaining(`two processes have the id ${original.id}`);
    context.expect(await doctor()).toMatchObject([{ code: 'health-warning', members: [original.id], message }]);
  });
}

describe('doctor', () => {
  declare(today);

  test.concurrent('shows advice and refused visitors only as notes', async (context) => {
    const member = await setUp(context).start();
    member.shell.status.include(() => [{ kind: 'advice', text: 'use a larger disk' }]);
    member.shell.drop('messagesInvalid', 'from a visitor');
    member.shell.failed(new Error('jwt malformed'), 'authorize', 0, 'authorizeFailed');
    const transport = setUp(context).socket();
    const admin = await connectAdmin({ transport, join: [member.address] });
    const { members } = await admin.status();
    const { findings, notes } = await admin.doctor().finally(() => admin.close());
    context.expect(JSON.stringify([members, member.health()])).not.toContain('larger disk');
    context.expect(findings.filter(({ code }) => code !== 'event-loop-stalled')).toEqual([]);
    context.expect(notes).toContain(`${member.address} reports: use a larger disk`);
  });

  test.concurrent('names the overdue schedules of a ready member', async (context) => {
    const { start, doctor } = setUp(context);
    const member = await start();
    const locks = await today['./lock'].createLocks(member, { voters: [member.address] });
    vi.spyOn(locks, 'lastFiring').mockReturnValue(new Promise(() => {}));
    for (const name of ['job-1', 'job-2'])
      today['./schedule'].once(locks, name, '* * * * * *', () => {}, { graceMs: 1 });
    await vi.waitUntil(() => member.health().reasons.join().includes('are overdue'), { timeout: 10_000 });
    const message = context.expect.stringContaining('schedules "locks/job-1", "locks/job-2" are overdue');
    context
      .expect([await doctor(), member.health().ready])
      .toMatchObject([[{ code: 'health-warning', message }], true]);
  });

  test.concurrent('finds lost datagrams of the largest size', async (context) => {
    const { socket, start, doctor, joined } = setUp(context);
    const inner = socket();
    const send: Transport['send'] = async (address, frame, options) => {
      if (options.reliable || frame.length !== inner.datagramBytesMax) await inner.send(address, frame, options);
    };
    const [, , sender] = [await start(), await start(), await start({ transport: { ...inner, send } })];
    await joined();
    const message = context.expect.stringContaining(`large UDP packets from ${sender.address} to`);
    context.expect(await doctor()).toMatchObject([{ code: 'large-packets-lost', members: [sender.id], message }]);
  });
});

await describeReleases('doctor', (released) => declare(released));

test('doctor reports a stalled event loop', async (context) => {
  const { start, doctor } = setUp(context);
  const member = await start({ timing: { probeIntervalMs: 200, probeTimeoutMs: 100 } });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600);
  context.expect(await doctor({ stalls: true })).toMatchObject([{ members: [member.id] }]);
});
