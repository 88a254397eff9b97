/** Clusters in memory under the contract, and the trace that every runtime must have. */
import { assert, test } from 'vitest';
import { clusterContract } from '../support/contract/cluster.js';
import { memoryClusterKinds } from '../support/contract/kinds.js';
import { traceContract } from '../support/contract/trace.js';

for (const kind of memoryClusterKinds()) clusterContract({ test, assert }, kind);
traceContract({ test, assert });
