/** The options of `createGateway`. `startServer` accepts them too. */

export const GATEWAY_OPTION_KINDS = {
  url: 'address',
  listen: 'function',
  authorize: 'function',
  expose: 'any',
  channels: 'object',
  authorizeChannel: 'function',
  onPublish: 'function',
  onPresence: 'function',
  snapshot: 'function',
  sharedState: 'any',
  presence: 'schema',
  callbacksMax: 'positive',
  origins: 'any',
  limits: 'object',
  policy: 'object',
  gatewayConnectionsMax: 'positive',
  memoryBytesMax: 'positive',
  pingIntervalMs: 'positive',
  batchMs: 'positive',
  resumeMs: 'number',
} as const;
