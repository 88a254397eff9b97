// A member that you control with typed commands, to list members and read or set metadata.
import { start } from '../common/member.ts';
import { terminal } from '../common/terminal.ts';

const cluster = await start();
terminal(cluster);
