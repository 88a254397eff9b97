/** Starts a gateway without a listener from the options of `startServer`. */
import { checkKnown } from '../base/read-options.js';
import type { Cluster } from '../cluster/cluster.js';
import { CLUSTER_OPTION_KINDS } from '../cluster/options.js';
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
export interface TestGatewayOptions<Entry extends Exposed = Exposed, Check = AuthorizeInput, Row = unknown>
  extends Loose<Omit<GatewayInput<Check, Row>, 'listen' | 'channels' | 'limits' | 'onPublish'>> {
  /** Lists what browsers may use. Default: nothing. */
  expose?: (readonly Exposed[] & readonly Entry[]) | '*' | undefined;
  /** As in `startServer`, `data` has the types of the messages in `expose`. */
  onPublish?: OnPublishOf<Entry, LoginOf<Check>> | undefined;
  /** The option `limits` of `createGateway`. */
  connectionLimits?: GatewayOptions['limits'] | undefined;
  /** The channels that browsers cannot use. */
  serverOnly?: readonly string[] | undefined;
}

const { transport: _transport, ...memberKinds } = CLUSTER_OPTION_KINDS;
const { listen: _listen, channels: _channels, ...gatewayKinds } = GATEWAY_OPTION_KINDS;

/** The names that `startServer` accepts. Its own tables are in modules that need Node. */
export const SERVER_OPTIONS = {
  ...memberKinds,
  ...gatewayKinds,
  advertise: true,
  autoRecover: true,
  backend: true,
  bind: true,
  connectionLimits: true,
  defaultPort: true,
  env: true,
  key: true,
  keyFile: true,
  path: true,
  replicas: true,
  serverOnly: true,
  sessionTtlMs: true,
  setup: true,
  tcpOnly: true,
};

/** Other options of `startServer`, such as `backend`, are ignored. So is `limits`, which there is the member's. */
export async function openGateway(member: Cluster, options: TestGatewayOptions): Promise<Gateway> {
  for (const [name, value] of Object.entries(options))
    if (value != null) checkKnown(`option ${name}`, name, SERVER_OPTIONS);
  const { connectionLimits, serverOnly } = options;
  const rules = Object.entries({ ...options, limits: connectionLimits }).filter(
    ([name, value]) => value != null && Object.hasOwn(GATEWAY_OPTION_KINDS, name),
  );
  const channels = createChannels(member, { serverOnly: serverOnly ?? [] });
  createStreams(member);
  return createGateway(member, { url: 'ws://localhost/', expose: [], ...Object.fromEntries(rules), channels });
}
