/** The commands for operators, in the order of the help text. None of them joins the cluster. */
import type { Command } from '../command.js';
import { dashboard } from './dashboard.js';
import { doctor } from './doctor.js';
import { events } from './events.js';
import { forget } from './forget.js';
import { keygen } from './keygen.js';
import { keys } from './keys.js';
import { members } from './members.js';
import { recover } from './recover.js';
import { status } from './status.js';

export const COMMANDS: Readonly<Record<string, Command>> = {
  members,
  status,
  doctor,
  events,
  dashboard,
  forget,
  recover,
  keygen,
  keys,
};
