/** The shell as its parts see it. */

import type { Driver } from '../../base/drive.js';
import type { ModuleHost } from '../../cluster/module-host.js';
import type { Cluster, GossipError } from '../../index.js';
import type { CounterOf, GaugeOf } from '../metrics.js';
import type { LifeCycle } from './life-cycle.js';
import type { Effect, Input } from './machine.js';
import type { ResolvedStoreOptions } from './options.js';
import type { Replica } from './replica.js';

/** What all parts share. A part that needs another one gets it as an argument. */
export interface ShellContext {
  readonly cluster: Cluster;
  readonly options: ResolvedStoreOptions;
  readonly host: ModuleHost<CounterOf<'store'>, GaugeOf<'store'>>;
  /** A leaf's store may replace it, so do not keep it. */
  readonly replica: Replica;
  readonly driver: Driver<Input, Effect>;
  readonly life: Pick<LifeCycle, 'hasOpened' | 'isClosing' | 'signal' | 'hasData' | 'data' | 'gotData'>;
  /** The store cannot get the cluster's data. Rejects the calls that wait for it. */
  refuse(error: GossipError): void;
  /** Monotonic milliseconds. */
  nowMs(): number;
  /** The wall clock, which a leaf corrects. */
  unixMs(): number;
  /** Returns a number that pairs an input with the effect that settles it. */
  nextRef(): number;
}
