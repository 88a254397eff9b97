export default {
  experimental: { agentUpgrade: false }, // it would query the registry
  rewrites: async () => [{ source: '/gossip', destination: 'http://127.0.0.1:3001/gossip' }],
};
