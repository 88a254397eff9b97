/** Runs the cluster contract over each transport of Node.js. */
import { assert, test } from 'vitest';
import { clusterContract } from '../support/contract/cluster.js';
import { httpKind, socketKind, webSocketKind } from '../support/contract/kinds.node.js';

for (const kind of [socketKind, httpKind, webSocketKind]) clusterContract({ test, assert }, kind);
