// Large payloads, in docs/performance.md.
import { FLAG, LIVE_MB, UNFLAGGED } from './large.mjs';
import { paragraphs } from './page-format.mjs';
import { ratioTable } from './page-ratios.mjs';

/** A column for each peer and heap. */
const byHeap = (rows) => ratioTable(rows.map((row) => ({ ...row, what: row.job, peer: `${row.peer}, ${row.heap}` })));

function comparison(rows) {
  const version = rows.find((row) => row.version)?.version;
  return paragraphs(
    `The table compares the time to echo a value between two processes, or to read a stream. A large heap has ${LIVE_MB} MB of live objects in each process. The other systems do not encrypt, and send records as JSON.${version ? ` NATS is nats-server ${version}.` : ''}`,
    byHeap(rows),
  );
}

/** The advice stands without figures too, because other pages link to it. */
export function largePayloads({ large, origins, taken }) {
  const ownOrigin = large && origins.large.taken !== taken && origins.large.taken;
  return paragraphs(
    '## Large payloads',
    'Large requests and streams usually take longer with isogossip than with `fetch` or NATS. It copies a payload more often, because it cuts it into pieces between which other messages can pass. Its codec is also slower for many small objects than the native `JSON.parse`. If bulk transfers are your main load, send a URL and fetch the data over HTTP.',
    ownOrigin && `The figures of this section are of ${ownOrigin}.`,
    large && comparison(large.filter(({ peer }) => peer !== UNFLAGGED)),
    'Node counts new buffers against the limit of its old generation, and checks that limit when it allocates there, as it does for compiled code and for a `Map` that shrinks. A few megabytes of short-lived buffers can therefore start a full garbage collection. This flag raises that limit, and lets the process use more memory:',
    `\`\`\`bash\nnode ${FLAG} server.js\n\`\`\``,
    large && 'The next table divides the time with the flag by the time without it. Neither has a key.',
    large && byHeap(large.filter(({ peer }) => peer === UNFLAGGED)),
  );
}
