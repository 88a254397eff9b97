// Many clients that follow the board. The arguments are the first user, the number of users, and the gateways.
// Once a second it prints how many receive, and the fewest keys that one has ever shown. After a line of input it adds
// the digests of their maps, which take too long to compute during the writes.
import process from 'node:process';
import { connect } from 'isogossip/client';
import { digestOf } from './digest.mjs';

const [first, count, ...gateways] = process.argv.slice(2);
let keysMin = Infinity;
let wantsDigests = false;
process.stdin.once('data', () => (wantsDigests = true));
const pages = Array.from({ length: Number(count) }, () => ({}));
setInterval(() => {
  const receiving = pages.filter(({ room, notes }) => room?.receiving && notes);
  if (wantsDigests) for (const page of receiving) page.digest ??= digestOf(page.notes);
  const digests = [...new Set(receiving.map(({ digest }) => digest))];
  console.log(JSON.stringify({ receiving: receiving.length, digests, keysMin }));
}, 1000);

async function follow([at, page]) {
  const client = connect({ gateways, ticket: `user ${Number(first) + at}` });
  // The other clients block this process for seconds at a time, so it waits as long as the test does.
  page.room = await client.subscribe('board', { timeoutMs: 300_000 });
  page.room.on('state', (notes) => {
    keysMin = Math.min(keysMin, notes.size);
    Object.assign(page, { notes, digest: undefined });
  });
}

const waiting = [...pages.entries()];
while (waiting.length > 0) await Promise.all(waiting.splice(0, 10).map(follow));
