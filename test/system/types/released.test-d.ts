/** Code that compiles against 0.2.0, and reads or wraps the types that functions accept. */
import { type Cluster, type ClusterOptions, type createCluster, defineMessage, type Logger } from 'isogossip';
import { type ClientOptions, connect } from 'isogossip/client';
import {
  type Authorize,
  type AuthorizeChannel,
  type ChannelUser,
  createGateway,
  type GatewayOptions,
  type LeafRequest,
  type Verdict,
} from 'isogossip/gateway';
import { type StartClusterOptions, startCluster } from 'isogossip/server';
import { expectTypeOf, test } from 'vitest';

declare const cluster: Cluster;
const note = defineMessage<{ text: string }>('note');
const up = defineMessage('up');
const down = defineMessage('down');

test('the logger in options has every level', () => {
  expectTypeOf<ClusterOptions['logger']>().toEqualTypeOf<Logger | undefined>();
  expectTypeOf<StartClusterOptions['logger']>().toEqualTypeOf<Logger | undefined>();
  void startCluster({ logger: { warn() {} } });
});

test('onPublish of createGateway does not depend on expose', () => {
  void createGateway(cluster, { expose: [note], onPublish: ({ data }) => data as string });
  void createGateway(cluster, { expose: [note], onPublish: ({ data }) => typeof data === 'string' && data.trim() });
  void createGateway(cluster, { expose: [up], onPublish: ({ type }) => type === 'down' });
  void createGateway(cluster, {
    expose: [up, down],
    onPublish(event) {
      switch (event.type) {
        case 'up':
        case 'down':
          return;
        default:
          throw new Error(`unknown type ${event.type}`);
      }
    },
  });
});

test('an Authorize can be called and wrapped', () => {
  void (async (authorize: Authorize, request: LeafRequest) => {
    expectTypeOf(await authorize(request)).toEqualTypeOf<Verdict>();
  });
  expectTypeOf<GatewayOptions['authorize']>().toEqualTypeOf<Authorize | undefined>();
  void createGateway(cluster, { authorize: ({ signal }) => (signal.aborted ? null : true) });
});

test('an AuthorizeChannel can be called without a signal, and can read one', () => {
  const rule: AuthorizeChannel = ({ user, signal }, name) => name === user && !signal.aborted;
  void rule({ id: 'x', user: 'ada', tags: [] }, 'ada');
  void ((option: NonNullable<GatewayOptions['authorizeChannel']>, from: ChannelUser) => option(from, 'x'));
  expectTypeOf<Parameters<AuthorizeChannel>[0]['signal']>().toEqualTypeOf<AbortSignal>();
});

test('Parameters finds the types of the options', () => {
  expectTypeOf<Parameters<typeof connect>[0]>().toEqualTypeOf<ClientOptions>();
  expectTypeOf<Parameters<typeof createCluster>[0]>().toEqualTypeOf<ClusterOptions>();
  expectTypeOf<Parameters<typeof startCluster>[0]>().toEqualTypeOf<StartClusterOptions | undefined>();
  expectTypeOf<Parameters<typeof createGateway>[1]>().toEqualTypeOf<GatewayOptions | undefined>();
  void ((options: ClientOptions | string) => connect(options));
});
