// Prints each change of a member's state, and how many members are then in each state.
import { json } from 'isogossip/codec/json';
import { start } from '../common/member.ts';
import { terminal } from '../common/terminal.ts';

// Like the Go example, this uses JSON without encryption or compression. The `local` preset
// detects failures quickly and is meant for members on one host.
const cluster = await start({ codec: json(), cipher: undefined, compressor: undefined, preset: 'local' });
terminal(cluster);

const states = ['alive', 'suspect', 'leaving', 'dead'] as const;
for (const type of ['joined', 'state', 'left'] as const) {
  cluster.on(type, ({ member, previous }) => {
    const time = new Date().toLocaleTimeString();
    const members = cluster.members();
    const counts = states.map((state) => `${members.filter((one) => one.state === state).length} ${state}`);
    console.log(`[${time}] ${member.id.slice(-8)}: ${previous} -> ${member.state} (${counts.join(', ')})`);
  });
}
