/** Where the operator's commands send a bearer token when a join address or a relayed call has failed. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../src/cli/connect.js';
import { createCluster } from '../../src/index.js';
import { connectAdmin } from '../../src/modules/admin/admin.js';
import { agentOf } from '../../src/modules/admin/agent.js';
import { forgetMember } from '../../src/modules/admin/repairs.js';
import { TokenGuard } from '../../src/modules/admin/token-guard.js';
import { httpTransport } from '../../src/transport/http/http.node.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import type { Transport } from '../../src/transport/transport.js';

test.each([
  { scheme: 'http', bearer: 'secret', isTried: false },
  { scheme: 'https', bearer: 'secret', isTried: true },
  { scheme: 'http', bearer: undefined, isTried: true },
])('failover to $scheme with token $bearer: $isTried', async ({ scheme, bearer, isTried }) => {
  // As with a forwarded port, the listed address leads to another server on the operator's network.
  const stranger = createServer((_, response) => response.writeHead(404).end());
  let connections = 0;
  stranger.on('connection', () => connections++);
  await once(stranger.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void stranger.close().closeAllConnections());

  const listen = httpListener({ bind: '127.0.0.1:0' });
  const member = await createCluster({ transport: httpTransport({ listen, ...(bearer && { bearerToken: bearer }) }) });
  onTestFinished(() => member.close());
  const agent = agentOf(member);
  const run = agent.run.bind(agent);
  const listed = `${scheme}://127.0.0.1:${(stranger.address() as AddressInfo).port}/`;
  vi.spyOn(agent, 'run').mockImplementation(async (call) =>
    JSON.parse(JSON.stringify(await run(call)).replaceAll(member.address, listed)),
  );

  const admin = await connect({ join: [member.address], ...(bearer && { bearer }) }, {});
  onTestFinished(() => admin.close());
  expect(await admin.members()).toMatchObject([{ address: listed }]);
  await member.close();
  await expect(admin.members()).rejects.toThrow();
  expect(connections > 0).toBe(isTried);
});

/** A member that lists a dead one, at whose address a server records the tokens that it gets. */
async function withDeadMember(listedAs: (own: string, other: string) => string) {
  const tokens: unknown[] = [];
  const other = createServer((request, response) => {
    tokens.push(request.headers.authorization);
    response.writeHead(404).end();
  });
  await once(other.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void other.close().closeAllConnections());
  const address = `http://127.0.0.1:${(other.address() as AddressInfo).port}/`;

  const transport = httpTransport({ listen: httpListener({ bind: '127.0.0.1:0' }), bearerToken: 'secret' });
  const member = await createCluster({ transport, allowAdminWithoutKey: true });
  onTestFinished(() => member.close());
  const agent = agentOf(member);
  const run = agent.run.bind(agent);
  const dead = { id: 'gone', address, state: 'dead', version: '', library: 'current', tags: [], metadata: {} };
  const cutOff = { isOn: false };
  vi.spyOn(agent, 'run').mockImplementation(async (call) => {
    if (cutOff.isOn) throw new Error('cut off');
    const text = JSON.stringify((await run(call)) ?? null);
    const result = JSON.parse(text.replaceAll(member.address, listedAs(member.address, address)));
    if (call.op === 'members') result.members.push(dead);
    return result;
  });

  const warn = vi.fn();
  const admin = await connect({ join: [member.address], bearer: 'secret' }, {}, warn);
  onTestFinished(() => admin.close());
  const askAll = async () => admin.session.requestAll(await admin.members(), 'hello', () => ({}), { triesDead: true });
  return { admin, askAll, tokens, warn, dead, cutOff };
}

test('behind a forwarded port, listed addresses get no token', async () => {
  const { admin, askAll, tokens, warn } = await withDeadMember((_, other) => other);
  expect((await askAll()).unanswered).toMatchObject([{ id: 'gone', reason: 'dead' }]);
  expect(tokens).toEqual([]);
  await expect(forgetMember(admin.session, 'gone')).rejects.toThrow('cannot check that gone has stopped');
  expect(tokens).toEqual([]);
  expect(warn.mock.calls).toEqual([[expect.stringContaining("pass a running member's listed address to --join")]]);
});

test.each(['127.0.0.1', 'localhost'])('joining a member listed at %s allows direct calls', async (host) => {
  const { admin, askAll, tokens, warn } = await withDeadMember((own) => own.replace('127.0.0.1', host));
  await askAll();
  expect(tokens).toEqual(['Bearer secret']);
  await expect(forgetMember(admin.session, 'gone')).resolves.toMatchObject({ id: 'gone' });
  expect(tokens).toHaveLength(2);
  expect(warn).not.toHaveBeenCalled();
});

test('listed addresses get no token while no join address responds', async () => {
  const { admin, askAll, tokens, dead, cutOff } = await withDeadMember((own) => own);
  await askAll();
  dead.state = 'alive';
  await admin.members();
  tokens.length = 0;

  cutOff.isOn = true;
  await expect(admin.members()).rejects.toThrow();
  expect(tokens).toEqual([]);

  cutOff.isOn = false;
  await askAll();
  expect(tokens).toContain('Bearer secret');
});

test("a join name's former address gets no more tokens", async () => {
  const listen = httpListener({ bind: '127.0.0.1:0' });
  const member = await createCluster({ transport: httpTransport({ listen, bearerToken: 'secret' }) });
  onTestFinished(() => member.close());
  const transport = httpTransport({ advertise: 'http://127.0.0.1:1/', bearerToken: 'secret' });
  const lookup = vi.spyOn(transport, 'lookup').mockResolvedValue([member.address]);
  const admin = await connectAdmin({ transport, join: ['http://members.invalid/'], hasToken: true });
  onTestFinished(() => admin.close());
  await admin.members();

  // As when a VPN drops: the name is gone, and the address leads to another network.
  lookup.mockRejectedValue(new Error('no DNS'));
  const run = vi.spyOn(agentOf(member), 'run').mockRejectedValue(new Error('a stranger'));
  await expect(admin.members()).rejects.toThrow('no DNS');
  run.mockClear();
  await expect(admin.members()).rejects.toThrow('no DNS');
  expect(run).not.toHaveBeenCalled();

  run.mockRestore();
  lookup.mockResolvedValue([member.address]);
  expect(await admin.members()).toHaveLength(1);
  expect(await admin.session.mayDial(member.address)).toBe(true);
});

test('a lookup that outlasts the join address proves nothing', async () => {
  const at = 'http://127.0.0.1:1/';
  const transport = { lookup: async (_name: string) => [at] } as unknown as Transport;
  const guard = new TokenGuard(transport, () => {});
  guard.entered(at, 'http://localhost:1/');
  const isAllowed = guard.allows('http://127.0.0.1:2/');
  guard.lost();
  expect(await isAllowed).toBe(false);
});

test.each([
  { why: 'TLS also works from outside', at: 'https://127.0.0.1:1/', lookup: async (name: string) => [name] },
  { why: 'the lookup fails', at: 'http://127.0.0.1:1/', lookup: () => Promise.reject(new Error('no DNS')) },
])('a listed join address proves nothing if $why', async ({ at, lookup }) => {
  const guard = new TokenGuard({ lookup } as unknown as Transport, () => {});
  guard.entered(at, at);
  expect(await guard.allows('http://127.0.0.1:2/')).toBe(false);
  expect(await guard.allows('srv+http://members.invalid/')).toBe(false);
});
