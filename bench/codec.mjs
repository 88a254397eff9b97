// Frames in a second of processor time: the Go library's codecs and ours take turns, process by process, so that what else the machine does falls on
// both; the figure is the median of all rounds.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { build } from 'esbuild';
import { goBuild, missingForGo } from '../tools/go.mjs';
import { median } from './statistics.mjs';

/** Our codec and dialect, beside the Go codec that writes the same bytes; the native frame beside Go's default codec; and the library behind it. */
const PAIRS = [
  { codec: 'msgpack', dialect: 'v1', go: 'shamaton-msgpack' },
  { codec: 'msgpack', dialect: 'v1', go: 'vmihailenco-msgpack' },
  { codec: 'msgpack-raw', dialect: 'v1', go: 'hashicorp-msgpack' },
  { codec: 'json', dialect: 'v1', go: 'json' },
  { codec: 'msgpack', dialect: 'native', go: 'shamaton-msgpack' },
  { codec: 'msgpack', dialect: 'native', go: 'vmihailenco-msgpack' },
  { codec: 'msgpack', dialect: 'library', go: 'shamaton-msgpack' },
];

/**
 * Measures every pair, or ours alone where Go cannot get the modules: then `skipped` is told why.
 * @returns `{ codec, dialect, go, iso: { encode, decode, frameBytes }, peer?: the same, ratio?: { encode, decode } }`, all
 *   operations a second; a ratio above 1 means that ours is faster.
 */
export async function measureCodecs({ turns, rounds, roundMs, root, scratch, skipped, onProgress }) {
  const program = join(scratch, 'codec-iso.mjs');
  await build({
    entryPoints: [join(root, 'bench/codec-iso.ts')],
    outfile: program,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    logLevel: 'warning',
  });
  const frames = goProgram(join(root, 'bench/peers/frames'), join(scratch, 'frames'), skipped);
  const vectors = join(root, 'test/support/vectors/v1.json');
  const pairs = frames ? PAIRS : PAIRS.filter((pair, i) => PAIRS.findIndex((p) => same(p, pair)) === i);
  const go = new Map();
  /** By what our program is given. Rows that differ only in the Go codec beside them share its rounds: so they have one figure, and not two of which one was disturbed. */
  const iso = new Map();
  const given = ({ codec, dialect, go: peer }) =>
    [codec, dialect, rounds, roundMs, dialect === 'v1' ? (go.get(peer)?.frameHex ?? '') : ''].join(' ');
  for (let turn = 1; turn <= turns; turn++) {
    onProgress(`codecs: turn ${turn} of ${turns}`);
    if (frames) {
      for (const line of lines(frames, [vectors, String(rounds), String(roundMs)])) {
        const rows = go.get(line.codec) ?? { encode: [], decode: [], frameHex: line.frameHex };
        go.set(line.codec, rows);
        rows.encode.push(...line.encode);
        rows.decode.push(...line.decode);
      }
    }
    for (const args of new Set(pairs.map(given))) {
      const [line] = lines(process.execPath, [program, ...args.split(' ')]);
      const rows = iso.get(args) ?? { encode: [], decode: [], frameBytes: line.frameBytes };
      iso.set(args, rows);
      rows.encode.push(...line.encode);
      rows.decode.push(...line.decode);
    }
  }
  return pairs.map((pair) => result(pair, iso.get(given(pair)), go.get(pair.go)));
}

function goProgram(folder, program, skipped) {
  const reason = missingForGo(folder);
  if (reason) skipped.push(`codecs of Go: ${reason}`);
  else goBuild(program, ['.'], folder);
  return reason ? undefined : program;
}

function same(a, b) {
  return a.codec === b.codec && a.dialect === b.dialect;
}

function lines(command, args) {
  const done = spawnSync(command, args, { encoding: 'utf8' });
  if (done.status !== 0) throw new Error(`${args.slice(0, 3).join(' ')}: ${done.error?.message ?? done.stderr}`);
  return done.stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

function result(pair, own, other) {
  const iso = { encode: median(own.encode), decode: median(own.decode), frameBytes: own.frameBytes };
  if (!other) return { ...pair, iso };
  const peer = { encode: median(other.encode), decode: median(other.decode), frameBytes: other.frameHex.length / 2 };
  return { ...pair, iso, peer, ratio: { encode: iso.encode / peer.encode, decode: iso.decode / peer.decode } };
}
