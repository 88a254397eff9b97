/** One object of options, with a typed session, for `startServer` and a test cluster's `addGateway`. */
import { type Cluster, defineMessage } from 'isogossip';
import type { Authorize, Exposed, Gateway } from 'isogossip/gateway';
import { type StartServerOptions, startServer } from 'isogossip/server';
import type { TestCluster } from 'isogossip/testing';
import { expectTypeOf, test } from 'vitest';

type Account = { role: 'admin' | 'reader' };
type WithAccount = Gateway<{ readonly session: Account }>;
declare const account: Account;
declare const cluster: TestCluster;
declare const member: Cluster;
const count = defineMessage<number, number, 'count'>('count');
const authorize = (({ ticket }) => ({ user: ticket, session: account })) satisfies Authorize;

test('options with type arguments keep the session', async () => {
  const rules: StartServerOptions<Exposed, typeof authorize> = {
    authorize,
    authorizeChannel: (from) => from.session.role === 'admin',
    limits: { membersMax: 10 },
  };
  expectTypeOf((await startServer(rules)).gateway).toExtend<WithAccount>();
  expectTypeOf(await cluster.addGateway(member, rules)).toEqualTypeOf<WithAccount>();
  expectTypeOf((await startServer({ ...rules, path: '/live' })).gateway).toExtend<WithAccount>();
  const gateway = await cluster.addGateway(member, {
    ...rules,
    snapshot: (from) => expectTypeOf(from.session).toEqualTypeOf<Account>(),
  });
  expectTypeOf(gateway).toEqualTypeOf<WithAccount>();
});

test('options with type arguments keep the exposed messages', async () => {
  const rules: StartServerOptions<typeof count, typeof authorize> = {
    authorize,
    expose: [count],
    onPublish: ({ data, from }) => data > 0 && from.session.role === 'admin',
  };
  void startServer(rules);
  expectTypeOf(await cluster.addGateway(member, rules)).toEqualTypeOf<WithAccount>();
});

test('satisfies with type arguments types the callbacks', async () => {
  const rules = {
    authorize,
    expose: [count],
    authorizeChannel: (from) => from.session.role === 'admin',
    onPublish: ({ data, from }) => data > 0 && from.session.role === 'admin',
  } satisfies StartServerOptions<typeof count, typeof authorize>;
  expectTypeOf((await startServer(rules)).gateway).toExtend<WithAccount>();
  expectTypeOf(await cluster.addGateway(member, rules)).toEqualTypeOf<WithAccount>();
});

test('satisfies alone types the session outside the object', async () => {
  const rules = {
    authorize: ({ ticket }) => ({ user: ticket, session: account }),
    authorizeChannel: (from) => expectTypeOf(from.session).toBeUnknown(),
  } satisfies StartServerOptions;
  expectTypeOf((await startServer(rules)).gateway).toExtend<WithAccount>();
  expectTypeOf(await cluster.addGateway(member, rules)).toEqualTypeOf<WithAccount>();
});

test('options without a typed session still compile', async () => {
  const rules: StartServerOptions = { authorize };
  expectTypeOf(await cluster.addGateway(member, rules)).toEqualTypeOf<Gateway>();
  void cluster.addGateway(member, { authorize: account.role ? () => true : ({ ticket }) => ({ user: ticket }) });
});

test('a choice between two functions with sessions compiles', () => {
  void startServer({ authorize: account.role ? authorize : ({ ticket }) => ({ user: ticket, session: account }) });
  void startServer({ authorize: account.role ? authorize : () => true });
  void startServer({ authorize: account.role ? authorize : undefined });
  void startServer({ authorize: account.role ? () => ({ session: account }) : ({ ticket }) => ({ user: ticket }) });
  void startServer({
    authorize: account.role ? ({ ticket }) => ({ user: ticket, session: 1 }) : ({ ticket }) => ({ session: ticket }),
  });
});
