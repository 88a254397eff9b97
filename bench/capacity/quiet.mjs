// What channels cost while nobody sends: between members, and for connected clients.
import { setTimeout as sleep } from 'node:timers/promises';
import { counters } from '../idle.mjs';
import { compare } from '../ratios.mjs';
import { cpuMeter, inScenes } from '../scene.mjs';
import { CHAT } from './rooms.mjs';
import { findSystems, scripts, startSystem } from './systems.mjs';

const WITH = 'with channels';
const WITHOUT = 'without channels';

/** All systems are measured in the same window. @returns rows as `compare` makes them. */
export async function measureQuiet(options) {
  const { part, members, clients, settleMs, windowMs, onProgress } = options;
  const clusters = [
    { name: WITH, start: scripts('channels') },
    { name: WITHOUT, start: scripts('member') },
  ];
  const setUp = async (system, scene) => {
    onProgress(`${part}: starting ${system.name}`);
    if (system.protocol) return startSystem(system, scene, { ...CHAT, clients });
    return { ...system, programs: await system.start(scene, { servers: members }), pid: scene.pid };
  };
  const observe = async ({ name, programs, load, pid }) => {
    const sentBytes = () => (load ? load.call('bytes') : counters(pid).bytes);
    const [usedUs, beforeBytes] = [cpuMeter(programs), await sentBytes()];
    await sleep(windowMs);
    const perSecond = (total) => (1000 * total) / windowMs;
    return { name, cpuUs: perSecond(usedUs()), bytes: perSecond((await sentBytes()) - beforeBytes) };
  };
  const systems = [...clusters, ...(await findSystems(['isogossip', 'Socket.IO'], { ...options, beside: [] }))];
  const results = await inScenes(systems, setUp, async (running) => {
    await sleep(settleMs);
    return Promise.all(running.map(observe));
  });

  const rows = (what, unit, of, own = 'isogossip', peer = 'Socket.IO') =>
    compare(
      { what, unit },
      results,
      results.map((result) => [of(result)]),
      own,
      [peer],
    );
  const ofClients = `${clients.toLocaleString('en-US')} idle clients`;
  return [
    ...rows(`${ofClients}: CPU`, 'ms/s', ({ cpuUs }) => cpuUs / 1000),
    ...rows(`${ofClients}: traffic to clients, without TCP/IP headers`, 'B/s', ({ bytes }) => bytes),
    ...rows(
      `${members} idle members with channels: traffic per member`,
      'B/s',
      ({ bytes }) => bytes / members,
      WITH,
      WITHOUT,
    ),
  ];
}
