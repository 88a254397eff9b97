/** One of our members in a process of its own, with the options and commands of the Go peer's `election.go`. */
import { connect, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { createCluster } from 'isogossip';
import { followGoLeader, type GoElection } from 'isogossip/election/go';
import { socketTransport } from 'isogossip/transport/socket';
import { gossipV1 } from 'isogossip/v1';

const text = { type: 'string', default: '' } as const;
const { values } = parseArgs({ options: { bind: text, id: text, cuttable: { type: 'boolean', default: false } } });
const emit = (event: object) => console.log(JSON.stringify(event));

let cutOff: string[] = [];
const sockets = new Map<Socket, string>();
/** Gets no answer from an address that is cut off. */
const dial = ({ host, port }: { host: string; port: number }, signal: AbortSignal) =>
  new Promise<Socket>((resolve, reject) => {
    const address = `${host}:${port}`;
    signal.addEventListener('abort', () => reject(signal.reason));
    if (cutOff.includes(address)) return;
    const socket = connect({ host, port }, () => resolve(socket));
    sockets.set(socket, address);
    socket.on('error', reject).on('close', () => sockets.delete(socket));
  });

const { bind, id, cuttable } = values;
const cluster = await createCluster({
  id,
  transport: socketTransport({ bind, ...(cuttable && { tcpOnly: true, dial }) }),
  v1: gossipV1({ datagrams: !cuttable }),
});
emit({ event: 'started', id, address: cluster.address });

let election: GoElection | undefined;
setInterval(() => {
  const beforeMs = Date.now();
  const leader = election?.leader;
  if (leader?.member.id === id) emit({ event: 'leads', data: { beforeMs, afterMs: Date.now(), term: leader.term } });
}, 20);

for await (const line of createInterface({ input: process.stdin })) {
  const { cmd, ref, addresses, minClusterSize } = JSON.parse(line);
  if (cmd === 'leave') break;
  if (cmd === 'elect') election = followGoLeader(cluster, { stand: true, minClusterSize });
  else if (cmd === 'join') await cluster.join(addresses).catch(console.error);
  else if (cmd === 'cut') cutOff = addresses;
  for (const [socket, address] of sockets) if (cutOff.includes(address)) socket.destroy();
  const members = cluster.members().map(({ id, address, state }) => ({ id, address, state }));
  emit({ event: 'ok', ref, id: election?.leader?.member.id, members });
}
await cluster.leave();
process.exit(0);
