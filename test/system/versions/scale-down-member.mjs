/** A member of `scale-down.versions.test.ts`. Its arguments are the URLs of a version's main and server entries, and a seed. */
import { createInterface } from 'node:readline';

const [main, server, ...join] = process.argv.slice(2);
const [{ defineMessage }, { startCluster }] = [await import(main), await import(server)];
const note = defineMessage('note');
const cluster = await startCluster({ bind: '127.0.0.1:0', join, logger: { warn: (text) => console.log(text) } });
cluster.on(note, ({ data }) => console.log(`received ${data}.`));
cluster.on('gap', () => console.log('gap'));
console.log(`address ${cluster.address}`);

for await (const line of createInterface({ input: process.stdin })) {
  const [command, text] = line.split(' ');
  if (command === 'greet') await cluster.waitFor({ members: 6 });
  await cluster.broadcast(note, text);
  if (command === 'leave') break;
}
await cluster.leave();
process.exit();
