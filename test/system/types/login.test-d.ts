/** The types of `cookie`, `session` and `replace`, and code from before them. */
import { type Cluster, defineMessage, defineRequest, type Member } from 'isogossip';
import {
  type Authorize,
  type AuthorizeInput,
  type AuthorizeRequest,
  type ConnectedUser,
  type ConnectionRequest,
  createGateway,
  type Gateway,
  type GatewayOptions,
  type OnPublish,
  type PublishEvent,
  type PublishEventOf,
} from 'isogossip/gateway';
import { type Server, type StartServerOptions, startServer } from 'isogossip/server';
import { defineStream } from 'isogossip/streams';
import { expectTypeOf, test } from 'vitest';

type Account = { id: string; role: 'admin' | 'reader' };
declare const cluster: Cluster;
declare const account: Account;
declare function find(id: string | undefined): Promise<Account | undefined>;
const day = defineMessage<Date, string, 'day'>('day');
const count = defineMessage<number, number, 'count'>('count');

test('a filter gets the types of the session and the row', async () => {
  const rows = [{ id: 'a', owner: 'ada' }];
  await startServer({
    authorize: () => ({ user: account.id, session: account }),
    sharedState: {
      load: async (channel) => rows.filter(({ id }) => id === channel).map((row) => [row.id, row]),
      filter(from, row) {
        expectTypeOf(from.session).toEqualTypeOf<Account>();
        expectTypeOf(row).toEqualTypeOf<{ id: string; owner: string }>();
        return true;
      },
    },
  });
  await createGateway(cluster, {
    sharedState: { load: () => new Map([['a', account]]), filter: (_from, row) => row.role === 'admin' },
  });
  // @ts-expect-error keys are strings
  await startServer({ sharedState: { load: () => new Map([[1, account]]) } });
});

test('callbacks and handlers get the type of the session', async () => {
  const server = await startServer({
    expose: [day],
    async authorize({ cookie }) {
      const session = await find(cookie('id'));
      return session ? { user: session.id, session } : 'please log in';
    },
    authorizeChannel: ({ session }) => session.role === 'admin',
    snapshot: ({ session }) => expectTypeOf(session).toEqualTypeOf<Account>(),
    sharedState: (from) => void expectTypeOf(from.session).toEqualTypeOf<Account>(),
    onPublish: ({ from }) => expectTypeOf(from.session).toEqualTypeOf<Account>(),
    onPresence: ({ from }) => expectTypeOf(from.session).toEqualTypeOf<Account>(),
    policy: { send: (leaf) => leaf.session.role === 'admin' },
  });
  server.gateway.on('connected', ({ session }) => expectTypeOf(session).toEqualTypeOf<Account>());
  server.cluster.handle(defineRequest('a'), ({ from }) =>
    expectTypeOf(from.session).toEqualTypeOf<Account | undefined>(),
  );
  server.streams.handle(defineStream('b'), async function* ({ from }) {
    yield expectTypeOf(from.session).toEqualTypeOf<Account | undefined>();
  });
  server satisfies Server;
});

test('the session is optional if guests are admitted', async () => {
  const gateway = await createGateway(cluster, {
    authorize: ({ ticket }) => (ticket ? { user: ticket, session: account } : true),
    onPublish: ({ from }) => expectTypeOf(from.session).toEqualTypeOf<Account | undefined>(),
    onPresence: ({ from }) => expectTypeOf(from.session).toEqualTypeOf<Account | undefined>(),
  });
  gateway satisfies Gateway;
  void startServer({
    authorize: ({ ticket }) => (ticket ? { user: ticket, session: account } : { tags: ['guest'] }),
    snapshot: ({ session }) => expectTypeOf(session).toEqualTypeOf<Account | undefined>(),
  });
});

test('a separate authorize keeps its type with satisfies', () => {
  const authorize = (({ cookie }) => !!cookie('id') && { user: 'ada', session: account }) satisfies Authorize;
  void startServer({ authorizeChannel: (from) => from.session.role === 'admin', authorize });
  void ((rules: Pick<GatewayOptions, 'snapshot' | 'onPublish' | 'authorizeChannel' | 'policy'>) =>
    startServer({ ...rules, authorize }));
});

test("replace takes the input of the message's type", () => {
  void startServer({
    expose: [day, count],
    onPublish({ type, data, replace }) {
      if (type === 'count') return replace(data + 1);
      replace(data.toISOString());
      // @ts-expect-error
      replace(data);
    },
  });
  void startServer({
    expose: [day, count],
    onPublish(message) {
      if (message.type === 'count') return message.replace(message.data + 1);
      if (message.type === 'day') return ((event: PublishEvent<Date>) => event)(message);
      const rest: never = message;
      return rest;
    },
  });
  void createGateway(cluster, { onPublish: ({ replace }) => replace('anything') });
});

test('arguments that are built by hand still compile', () => {
  const from = { id: '', user: 'ada', tags: [] };
  const event: PublishEventOf<typeof count> = { id: '', channel: '', type: 'count', data: 1, from };
  void ((call: OnPublish, options: StartServerOptions<typeof count>) => [call(event), options.onPublish?.(event)]);
  void ((call: OnPublish): ((event: PublishEvent) => unknown) => call);
  void ((call: Authorize): ((request: ConnectionRequest) => unknown) => call);
  void ((onPublish: OnPublish<PublishEventOf<typeof count>>) => startServer({ expose: [count], onPublish }));
  void ((call: AuthorizeInput, request: ConnectionRequest, signal: AbortSignal) => call({ ...request, signal }));
  void ((signal: AbortSignal): ConnectedUser => ({ ...from, signal }));
  void ((member: Omit<Member, 'session'>): Member => member);
});

test('each form of authorize without a session still compiles', async () => {
  expectTypeOf(await startServer({ authorize: ({ ticket }) => ({ user: ticket }) })).toEqualTypeOf<Server>();
  expectTypeOf<Awaited<ReturnType<typeof startServer>>>().toEqualTypeOf<Server>();
  void startServer({ authorize: ({ ticket }) => (ticket ? Promise.resolve({ user: ticket }) : 'no') });
  void startServer({ authorize: async () => ({ policy: { see: (leaf) => leaf.tags.length > 0 } }) });
  void startServer({ snapshot: (from) => from.user, authorize: ({ ticket }) => ({ user: ticket }) });
  void startServer({ authorize: account.id ? () => true : ({ ticket }) => ({ user: ticket }) });
  void startServer({ authorize: account.id ? undefined : ({ ticket }) => ({ user: ticket }) });
  void startServer({ authorize: undefined });
  void startServer<typeof day>({ expose: [day], authorize: ({ ticket }) => ({ user: ticket }) });
  void ((options: StartServerOptions): Promise<Server> => startServer(options));
  void (<A extends Authorize>(authorize: A): Promise<Server> =>
    startServer({ authorize, snapshot: (from) => from.id }));
});

test('callbacks that ignore an argument disturb no inference', () => {
  void startServer({
    expose: [count],
    authorize: (_request) => ({ user: 'ada', session: account }),
    onPublish: (_message) => {},
    authorizeChannel: (_from, name) => name === 'lobby',
    snapshot: (from) => expectTypeOf(from.session).toEqualTypeOf<Account>(),
  });
  void startServer({ authorizeChannel: (_from) => true, onPublish: (_message) => {}, expose: [count] });
  void startServer({ onPublish: (_message) => {}, authorize: (_request) => true, snapshot: (from) => from.id });
  void startServer({ authorizeChannel: (_from) => true, authorize: ({ ticket }) => ({ user: ticket, session: 1 }) });
  void createGateway(cluster, { authorizeChannel: (_from) => true, snapshot: (_from, name) => name });
});

test('arguments typed through Parameters need no new member', () => {
  type Options = Required<StartServerOptions<typeof count>>;
  void ((request: ConnectionRequest): Parameters<Authorize>[0] => request);
  void ((request: ConnectionRequest, signal: AbortSignal): Parameters<AuthorizeInput>[0] => ({ ...request, signal }));
  void ((event: PublishEvent): Parameters<OnPublish>[0] => event);
  void ((event: PublishEventOf<typeof count>): Parameters<NonNullable<Options['onPublish']>>[0] => event);
  void ((authorize: Authorize, request: ConnectionRequest) => authorize.call(null, request));
  void ((onPublish: OnPublish, event: PublishEvent) => onPublish.apply(null, [event]));
  expectTypeOf<Parameters<AuthorizeInput>[0]['signal']>().toEqualTypeOf<AbortSignal>();
  // @ts-expect-error
  void ((authorize: Authorize) => authorize({}));
});

test('type narrows the rest of a message', () => {
  const onPublish: OnPublish<PublishEventOf<typeof day | typeof count>> = ({ from, ...rest }) =>
    rest.type === 'count' ? rest.data + 1 : from;
  void startServer({ expose: [day, count], onPublish });
  void startServer({
    expose: [day, count],
    onPublish(message) {
      const { from, ...rest } = message;
      return rest.type === 'count' ? rest.data + 1 : from;
    },
  });
});

test('annotated callbacks get cookie and replace', () => {
  const authorize: Authorize = ({ cookie }) => !!expectTypeOf(cookie('id')).toEqualTypeOf<string | undefined>();
  const onPublish: OnPublish = ({ replace }) => replace(1);
  void startServer({ authorize, onPublish });
  void startServer({ authorize: ({ cookie }: AuthorizeRequest) => !!cookie('id') });
});
