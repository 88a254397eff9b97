/** The experiments, by name. */
import type { Experiment } from './experiment.js';
import { growth } from './growth.js';

export const EXPERIMENTS: Readonly<Record<string, Experiment>> = { growth };
