/** Runs every contract suite against the portable implementations, and those that a runtime adds. */
import { type CipherKind, cipherContract } from '../../support/contract/cipher.js';
import { type ClusterKind, clusterContract } from '../../support/contract/cluster.js';
import { codecContract } from '../../support/contract/codec.js';
import { compressorContract } from '../../support/contract/compressor.js';
import { type GatewayKind, gatewayContract } from '../../support/contract/gateway.js';
import {
  cipherKinds,
  codecKinds,
  compressorKinds,
  memoryClusterKinds,
  memoryKind,
} from '../../support/contract/kinds.js';
import { ringContract } from '../../support/contract/ring.js';
import { TRACE_SEED, traceContract, traceOf } from '../../support/contract/trace.js';
import { type TransportKind, transportContract } from '../../support/contract/transport.js';
import { createRunner, type Result, type Runner } from './runner.js';

/** What only some runtimes have. */
export interface Here {
  ciphers?: readonly CipherKind[];
  /** `false` if WebCrypto lacks 192-bit AES keys. */
  aes192?: boolean;
  transports?: readonly (TransportKind & ClusterKind)[];
  /** Leaves of the caller's gateways, and of gateways on the runtime's own server. */
  leaves: readonly GatewayKind[];
  /** Subscribes to the runtime's uncaught errors and rejections. */
  watch(uncaught: Runner['uncaught']): void;
}

/** A run on one runtime, as plain data. */
export interface Report {
  /** The runtime's name and version. */
  runtime: string;
  /** The trace of the simulator's scripted run. */
  trace: string;
  results: Result[];
}

export async function runContracts(runtime: string, here: Here): Promise<Report> {
  const { ciphers = [], aes192, transports = [], leaves, watch } = here;
  const runner = createRunner();
  watch(runner.uncaught);
  const suite = (name: string, define: () => void) => runner.suite(name, define);
  for (const kind of codecKinds) suite(`codec ${kind.name}`, () => codecContract(runner, kind));
  for (const kind of [...cipherKinds(aes192), ...ciphers])
    suite(`cipher ${kind.name}`, () => cipherContract(runner, kind));
  for (const kind of compressorKinds) suite(`compressor ${kind.name}`, () => compressorContract(runner, kind));
  for (const kind of [memoryKind(), ...transports]) {
    suite(`transport ${kind.name}`, () => transportContract(runner, kind));
  }
  for (const kind of [...memoryClusterKinds(), ...transports]) {
    suite(`cluster by ${kind.name}`, () => clusterContract(runner, kind));
  }
  for (const kind of leaves) suite(`leaf by ${kind.name}`, () => gatewayContract(runner, kind));
  suite('trace', () => {
    traceContract(runner);
    ringContract(runner);
  });
  return { runtime, trace: traceOf(TRACE_SEED), results: await runner.run() };
}
