/** The main entry of isogossip, for every platform. */
export { createCluster } from './cluster/create-cluster.js';
export * from './public-api.js';
