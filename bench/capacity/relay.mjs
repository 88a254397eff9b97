// Chat through each relay, beside direct sockets and beside Socket.IO's adapter for the same database.
import { sum } from '../statistics.mjs';
import { confirmation, cpuPerMessage, medianLatency, ratioInterval } from './results.mjs';
import { CHAT, CHAT_RATE, CHAT_RATES } from './rooms.mjs';
import { withSystems } from './turns.mjs';

const LABELS = {
  isogossip: 'isogossip, direct',
  'Redis relay': 'isogossip, Redis',
  'Socket.IO': 'Socket.IO, Redis',
  'Postgres relay': 'isogossip, Postgres',
  'Socket.IO on Postgres': 'Socket.IO, Postgres',
};

/**
 * @returns a row for each system, with direct sockets first. `ratio` and its `interval` compare the CPU time of the
 *   servers and the database together with that of direct sockets.
 */
export function measureRelay(options) {
  return withSystems(Object.keys(LABELS), CHAT, { ...options, beside: [] }, async ({ measure, findRates }) => {
    const results = await measure(CHAT_RATE);
    const rates = await findRates(CHAT_RATES);
    return Object.entries(results).map(([name, turns]) => {
      const total = (key) => sum(turns.map((turn) => turn[key]));
      const { value, cores, flag } = cpuPerMessage(turns);
      const databaseUs = total('databaseUs') / total('sent');
      return {
        what: LABELS[name],
        rate: CHAT_RATE,
        serversUs: value - databaseUs,
        databaseUs,
        ratio: value / cpuPerMessage(results.isogossip).value,
        interval: ratioInterval(turns, results.isogossip, cpuPerMessage),
        cores,
        p50Ms: medianLatency(turns).value,
        confirmMs: confirmation(turns).value,
        highestRate: rates[name].value,
        flag: [flag, rates[name].flag].filter(Boolean).join(', ') || undefined,
      };
    });
  });
}
