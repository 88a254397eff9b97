// A voter or a client of ../capacity/locks.mjs.
import { BROKER_PORT, built, HOST, MEMBER_PORT, serve, startMember, until } from './commands.mjs';

const { kind, index, voters, path } = JSON.parse(process.argv[2]);
const addresses = (port) => Array.from({ length: voters }, (_, i) => `${HOST}:${port + i}`);

async function isogossip() {
  const { createLocks } = await built('modules/lock/index');
  const { voterFile } = await built('modules/quorum/file.node');
  const options = { voters: addresses(MEMBER_PORT), ...(path && { storage: voterFile({ path }) }) };
  const locks = await createLocks(await startMember(index, voters + 1), options);
  return async (name) => {
    const lock = await locks.acquire(name);
    return () => lock.release();
  };
}

/** Calls the leader directly, and uses one lease for all locks, as etcd's own concurrency package does. */
async function etcd() {
  const { Etcd3 } = await import('etcd3');
  const clients = addresses(BROKER_PORT).map((address) => new Etcd3({ hosts: `http://${address}` }));
  let client;
  await until('etcd has a leader', async () => {
    const states = await Promise.all(clients.map((one) => one.maintenance.status())).catch(() => []);
    client = clients[states.findIndex(({ leader, header }) => leader === header.member_id)];
    return client;
  });
  const lease = await client.lease(60).grant();
  return async (name) => {
    const put = client.put(name).value('').lease(lease);
    const { succeeded } = await client.if(name, 'Create', '==', 0).then(put).commit();
    if (!succeeded) throw new Error('the lock is taken');
    return () => client.delete().key(name).exec();
  };
}

const acquire = await { isogossip, etcd }[kind]();
serve({
  /** Acquires and releases `atOnce` locks in a loop. @returns the milliseconds of each acquisition. */
  async run(atOnce, ms) {
    const times = [];
    const loop = async (name) => {
      await (await acquire(name))();
      for (const endMs = performance.now() + ms; performance.now() < endMs;) {
        const startMs = performance.now();
        const release = await acquire(name);
        times.push(performance.now() - startMs);
        await release();
      }
    };
    await Promise.all(Array.from({ length: atOnce }, (_, i) => loop(`lock-${i}`)));
    return times;
  },
});
