/** Starts a gateway without a listener from the options of `startServer`. */
import type { Cluster } from '../cluster/cluster.js';
import {
  type AuthorizeInput,
  createGateway,
  type Exposed,
  type Gateway,
  type GatewayInput,
  type GatewayOptions,
  type LoginOf,
  type OnPublishOf,
} from '../gateway/gateway.js';
import { GATEWAY_OPTION_KINDS } from '../gateway/option-kinds.js';
import { createChannels } from '../modules/channel/index.js';
import { createStreams } from '../modules/streams/index.js';

type Loose<Options> = { [Name in keyof Options]?: Options[Name] | undefined };

/** The options of {@link TestCluster.addGateway}: those of `startServer` that concern browsers. */
export interface TestGatewayOptions<Entry extends Exposed = Exposed, Check = AuthorizeInput>
  extends Loose<Omit<GatewayInput<Check>, 'listen' | 'channels' | 'limits' | 'onPublish'>> {
  /** Lists what browsers may use. Default: nothing. */
  expose?: (readonly Exposed[] & readonly Entry[]) | '*' | undefined;
  /** As in `startServer`, `data` has the types of the messages in `expose`. */
  onPublish?: OnPublishOf<Entry, LoginOf<Check>> | undefined;
  /** The option `limits` of `createGateway`. */
  connectionLimits?: GatewayOptions['limits'] | undefined;
  /** The channels that browsers cannot use. */
  serverOnly?: readonly string[] | undefined;
}

/** Other options, such as `backend`, are ignored. So is `limits`, which in `startServer` is the member's. */
export async function openGateway(member: Cluster, options: TestGatewayOptions): Promise<Gateway> {
  const { connectionLimits, serverOnly } = options;
  const rules = Object.entries({ ...options, limits: connectionLimits }).filter(
    ([name, value]) => value != null && Object.hasOwn(GATEWAY_OPTION_KINDS, name),
  );
  const channels = createChannels(member, { serverOnly: serverOnly ?? [] });
  createStreams(member);
  return createGateway(member, { url: 'ws://localhost/', expose: [], ...Object.fromEntries(rules), channels });
}
