/**
 * The stand-in for a Go peer when the Go library is unavailable: our model on real sockets, with the same options and JSON lines as
 * `go-peer` and `isogossip member --json`. It does not prove compatibility with Go. Only the golden frames and real Go peers do.
 */
import { randomInt, randomUUID } from 'node:crypto';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { isMemberId } from '../../../../src/base/member-id.js';
import { fromJson, toJson } from '../../../../src/cli/values.js';
import { Random } from '../../../../src/protocol/random.js';
import { type GoCarrier, httpCarrier, type Receive, socketCarrier } from '../../../../tools/go-like/carriers.js';
import { type Format, type GoVersion, VERSIONS } from '../../../../tools/go-like/frame.js';
import { json } from '../../../../tools/go-like/json.js';
import type { GoState } from '../../../../tools/go-like/messages.js';
import { hashicorp, shamaton, vmihailenco } from '../../../../tools/go-like/msgpack.js';
import { type GoMessage, GoPeer, type GoPeerOptions } from '../../../../tools/go-like/peer.js';
import type { GoNode } from '../../../../tools/go-like/table.js';

type Event = Record<string, unknown> & { event: string };

/** One line of input; `cmd` decides which of the others are there. */
interface Command {
  cmd: string;
  ref?: string;
  to: string;
  type: number;
  data?: unknown;
  reliable?: boolean;
  tag?: string;
  timeoutMs?: number;
  set?: Record<string, unknown>;
  delete?: string[];
  addresses?: string[];
  minClusterSize?: number;
}

/** How long the leave message gets to be sent. Source: Leave of the Go library. */
const FAREWELL_MS = 100;
/** The default request timeout. Source: `go-peer`. */
const REQUEST_MS = 2000;

const CODECS = { msgpack: shamaton, vmihailenco, 'msgpack-raw': hashicorp, json };

/** Ends the process as the command does for a bad option or an address in use. */
function usage(problem: string): never {
  console.error(`stand-in for a Go peer: ${problem}`);
  process.exit(2);
}

function emit(event: Event): void {
  // Go's encoder escapes this line separator too.
  process.stdout.write(`${JSON.stringify(event).replaceAll('\u2028', '\\u2028')}\n`);
}

const OK: Event = { event: 'ok' };

function failure(code: string, message: string): Event {
  return { event: 'error', code, message };
}

class StandIn extends GoPeer {
  constructor(
    id: string,
    address: string,
    options: GoPeerOptions,
    format: Format,
    private readonly echo: ReadonlySet<number>,
    private readonly carrier: GoCarrier,
  ) {
    super(id, address, options, format, new Random(randomInt(2 ** 32)), performance.timeOrigin);
    this.start();
    emit({ event: 'started', id, address });
  }

  get nowMs(): number {
    return performance.now();
  }

  protected after(ms: number, run: () => void): void {
    setTimeout(run, ms);
  }

  protected transmit(to: string, frame: Uint8Array, reliable: boolean): void {
    this.carrier.transmit(to, frame, reliable);
  }

  protected exchange(
    to: string,
    frame: Uint8Array,
    _packet: unknown,
    done: (answer: Uint8Array | Error) => void,
  ): void {
    this.carrier.exchange(to, frame, done);
  }

  protected deliver({ type, from, data, tag }: GoMessage): { reply?: unknown } {
    emit({ event: 'message', type, from: from.id, data: toJson(data), tag });
    return this.echo.has(type) ? { reply: data } : {};
  }

  stateChanged(node: GoNode, previous: GoState): void {
    const { metadata: _, ...rest } = shown(node);
    emit({ event: 'member', ...rest, previous });
  }

  metadataChanged({ id, metadata }: GoNode): void {
    emit({ event: 'metadata', id, metadata: toJson(metadata) });
  }

  protected joinFailed(address: string, reason: string, refused: boolean): void {
    emit(failure(refused ? 'ERR_JOIN_REJECTED' : 'ERR_JOIN_FAILED', `${address}: ${reason}`));
  }

  protected unreadable(reason: string): void {
    console.error(`stand-in for a Go peer: unreadable: ${reason}`);
  }

  /** Runs a command. @returns its response. */
  async run({ cmd, type, reliable = false, tag, ...command }: Command): Promise<Event> {
    switch (cmd) {
      case 'members': {
        const { id, address, state, metadata } = this;
        const self = { id, address, state, metadata, tags: this.options.tags ?? [] };
        return { event: 'members', members: [self, ...this.table.nodes].map(shown) };
      }
      case 'stats': {
        const [suspect, dead] = [this.table.in('suspect').length, this.table.in('dead').length];
        return { event: 'stats', stats: { alive: this.table.aliveCount, suspect, dead } };
      }
      case 'join':
        await new Promise<void>((resolve) => this.join(command.addresses ?? [], resolve));
        return OK;
      case 'elect':
        this.elect(command.minClusterSize);
        return OK;
      case 'leader':
        return { ...OK, id: this.election?.leader };
      case 'meta':
        return this.#change(command);
      case 'broadcast':
        this.broadcast(fromJson(command.data), { type, tag, reliable });
        return OK;
      case 'send':
      case 'request': {
        const node = this.table.get(command.to);
        if (!node) return failure('ERR_UNKNOWN_MEMBER', command.to);
        const data = fromJson(command.data);
        if (cmd === 'request') return this.#request(node, type, data, command.timeoutMs);
        this.tell(node, data, { type, reliable });
        return OK;
      }
      default:
        return failure('ERR_OPTION', `the stand-in for a Go peer has no command ${cmd}`);
    }
  }

  /** Sends one update for each key, as the library's setters do. */
  #change(command: Pick<Command, 'set' | 'delete'>): Event {
    for (const [key, given] of Object.entries(command.set ?? {})) {
      const value = fromJson(given);
      if (typeof value === 'object' && !(value instanceof Date)) {
        return failure('ERR_INVALID_DATA', 'the Go library has no setter for this type');
      }
      this.setMetadata({ ...this.metadata, [key]: value });
    }
    for (const key of command.delete ?? []) {
      const { [key]: _, ...rest } = this.metadata;
      this.setMetadata(rest);
    }
    return OK;
  }

  #request(node: GoNode, type: number, data: unknown, timeoutMs = REQUEST_MS): Promise<Event> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve(failure('ERR_TIMEOUT', 'no reply')), timeoutMs);
      const answered = (answer: unknown) => {
        clearTimeout(timer);
        if (answer instanceof Error) resolve(failure('ERR_UNREACHABLE', answer.message));
        else resolve({ event: 'response', from: node.id, data: toJson(answer) });
      };
      this.ask(node, data, answered, type);
    });
  }
}

function shown({ id, address, state, tags, metadata }: Pick<GoNode, 'id' | 'address' | 'state' | 'tags' | 'metadata'>) {
  return { id, address, state, tags, metadata: toJson(metadata), protocol: 'v1' };
}

function readOptions(args: string[]) {
  const text = (value = '') => ({ type: 'string', default: value }) as const;
  const list = { type: 'string', multiple: true, default: [] as string[] } as const;
  if (args[0] !== 'member') usage('the only command is: member');
  const options = {
    ...{ bind: text('127.0.0.1:0'), advertise: text(), id: text(), transport: text('socket'), path: text('/gossip') },
    ...{ codec: text('msgpack'), cipher: text(), compressor: text(), 'compress-min': text('256'), bearer: text() },
    ...{ 'app-version': text(), 'accept-app-version': text(), json: { type: 'boolean' } as const },
    ...{ 'tcp-only': { type: 'boolean', default: false } as const, 'go-version': text('0.34') },
    ...{ join: list, tag: list, key: list, meta: list, echo: list },
  };
  try {
    return parseArgs({ args: args.slice(1), options }).values;
  } catch (error) {
    return usage(error instanceof Error ? error.message : String(error));
  }
}

function readFormat(options: ReturnType<typeof readOptions>): Format {
  const { codec, cipher, compressor, key, transport, 'go-version': version } = options;
  if (!VERSIONS.includes(version as GoVersion)) usage(`--go-version ${version} is not modelled`);
  if (!(codec in CODECS)) usage(`--codec ${codec} is not available here`);
  if (cipher !== '' && cipher !== 'aes-gcm') usage(`--cipher ${cipher} is not available here`);
  if (!['', 'snappy', 's2'].includes(compressor)) usage(`--compressor ${compressor} is not available here`);
  if (key.length !== (cipher === '' ? 0 : 1)) usage('--cipher aes-gcm and exactly one --key go together');
  const bytes = Buffer.from(key[0] ?? '', 'hex');
  if (cipher !== '' && ![16, 24, 32].includes(bytes.length)) usage('--key is no AES key in hexadecimal');
  const isHttp = transport === 'http';
  return {
    codec: CODECS[codec as keyof typeof CODECS](),
    version: version as GoVersion,
    ...(compressor !== '' && { compressFrom: Number(options['compress-min']), s2: compressor === 's2' }),
    // Over HTTP the library does not encrypt.
    ...(cipher !== '' && !isHttp && { key: bytes }),
  };
}

function readMetadata(pairs: readonly string[]): Record<string, unknown> {
  const entries = pairs.map((pair) => {
    const equals = pair.indexOf('=');
    if (equals < 0) usage('--meta wants KEY=VALUE');
    const value = pair.slice(equals + 1);
    try {
      return [pair.slice(0, equals), fromJson(JSON.parse(value))];
    } catch {
      return [pair.slice(0, equals), value];
    }
  });
  return Object.fromEntries(entries);
}

const options = readOptions(process.argv.slice(2));
const { bind, transport, path, bearer, 'accept-app-version': accepted, 'tcp-only': tcpOnly, id = '' } = options;
if (id !== '' && !isMemberId(id)) usage(`--id ${id} is no UUID`);
if (transport !== 'socket' && transport !== 'http') usage(`--transport ${transport} is not available here`);
const format = readFormat(options);
const metadata = readMetadata(options.meta);

let peer: StandIn | undefined;
const receive: Receive = (frame, source, answer) => peer?.receive(frame, source, answer) ?? false;
const listening =
  transport === 'http' ? httpCarrier({ bind, path, bearer }, receive) : socketCarrier(bind, receive, tcpOnly);
const carrier = await listening.catch((error: Error) => usage(error.message));
const versionCheck = (version: string) =>
  accepted.endsWith('x') ? version.startsWith(accepted.slice(0, -1)) : version === accepted;
const program: GoPeerOptions = {
  tags: options.tag,
  metadata,
  applicationVersion: options['app-version'],
  ...(accepted !== '' && { versionCheck }),
};
const echo = new Set(options.echo.map(Number));
const member = new StandIn(id || randomUUID(), options.advertise || carrier.address, program, format, echo, carrier);
peer = member;
member.join(options.join);

const leave = () => {
  member.leave();
  setTimeout(() => {
    emit({ event: 'stopped' });
    process.exit(0);
  }, FAREWELL_MS);
};
process.once('SIGTERM', leave);
process.once('SIGINT', leave);
const lines = createInterface({ input: process.stdin });
lines.once('close', leave);
lines.on('line', async (line) => {
  if (line.trim() === '') return;
  let command: Partial<Command> = {};
  let answer: Event;
  try {
    command = JSON.parse(line);
    answer = command.cmd === 'leave' ? OK : await member.run(command as Command);
  } catch (error) {
    answer = failure('ERR_OPTION', String(error));
  }
  emit({ ...answer, ref: command.ref });
  if (command.cmd === 'leave') lines.close();
});
