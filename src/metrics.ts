/** The kind, unit and description of every number in `cluster.stats()`, for metrics systems. */
export type { Metric } from './base/metric.js';
export { metrics } from './cluster/metrics.js';
