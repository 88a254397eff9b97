/** The experiments, by name. */
import type { Experiment } from './experiment.js';
import { growth } from './growth.js';
import { lifeguard } from './lifeguard.js';

export const EXPERIMENTS: Readonly<Record<string, Experiment>> = { lifeguard, growth };
