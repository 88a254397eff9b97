/**
 * An isolated network on this machine: hosts joined by a bridge, a DNS server (dnsmasq), and rules (nftables) that break paths.
 *
 * Each host is a network namespace. No namespace has a name: each lives as long as a process in it, and the kernel kills those processes
 * when the one that started them ends, however it ends (`--pdeathsig`). All belong to a user namespace of their own: no privilege is
 * needed, and none reaches the machine's own interfaces, rules or files.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createInterface, type Interface } from 'node:readline';
import { promisify } from 'node:util';

const run = promisify(execFile);

/** The address of the bridge and the DNS server. Hosts have other addresses of 10.77.0.0/16. */
const HUB = '10.77.0.1';
/** Without a fixed MAC, a bridge takes that of a port, and hosts lose the DNS server when that port is removed. */
const HUB_MAC = '02:00:00:00:00:01';
const DIES_WITH_US = ['setpriv', '--pdeathsig', 'KILL'];

/** Runs in the hub's new namespaces: sets up name resolution, bridge and rules, and becomes the DNS server. */
const HUB_SCRIPT = `
set -e
mount -t tmpfs tmpfs /mnt
echo 'nameserver ${HUB}' >/mnt/resolv.conf
echo 'hosts: files dns' >/mnt/nsswitch.conf
touch /mnt/names
mount --bind /mnt/resolv.conf /etc/resolv.conf
mount --bind /mnt/nsswitch.conf /etc/nsswitch.conf
ip link set lo up
ip link add bridge address ${HUB_MAC} type bridge
ip addr add ${HUB}/16 dev bridge
ip link set bridge up
nft 'add table bridge field; add chain bridge field paths { type filter hook forward priority 0; }'
exec dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --log-facility=- --user= --group= \\
  --listen-address=${HUB} --bind-interfaces --no-resolv --no-hosts --addn-hosts=/mnt/names --local=/test/`;

/** Packets to drop between two groups of hosts, in both directions. */
export interface Fault {
  between: readonly [readonly Host[], readonly Host[]];
  /** Default: all. */
  protocol?: 'tcp' | 'udp';
  /** Drop only IP packets of more bytes than this, silently, as a tunnel behind a strict firewall does. */
  aboveBytes?: number;
  /** Drop only what the first group starts: its datagrams, or the connections that it opens. */
  oneWay?: boolean;
}

/** A network namespace with one address. */
export class Host {
  readonly #holder: ChildProcess;
  readonly #processes = new Set<ChildProcess>();

  /** @internal */
  constructor(
    holder: ChildProcess,
    readonly address: string,
    /** The name of its port at the bridge. */
    readonly port: string,
  ) {
    this.#holder = holder;
  }

  /** Starts a process on this host. */
  spawn(command: readonly string[]): ChildProcess {
    const [enter = '', ...args] = [...inside(this.#holder, 'user', 'mount', 'net'), ...DIES_WITH_US, ...command];
    const child = spawn(enter, args);
    this.#processes.add(child);
    child.once('close', () => this.#processes.delete(child));
    return child;
  }

  /** Kills all its processes; the host disappears, and nothing answers at its address. */
  async remove(): Promise<void> {
    await Promise.all([...this.#processes, this.#holder].map(kill));
  }
}

/** A bridge, its hosts and its DNS server. */
export class Network {
  readonly #hub: ChildProcess;
  readonly #dnsLog: Interface;
  readonly #hosts: Host[] = [];

  private constructor(hub: ChildProcess, dnsLog: Interface) {
    this.#hub = hub;
    this.#dnsLog = dnsLog;
  }

  /** @throws an error with the failed tool's output, if namespaces are not allowed or a tool is missing. */
  static async create(): Promise<Network> {
    const [command = '', ...args] = [
      ...DIES_WITH_US,
      ...['unshare', '--user', '--map-root-user', '--net', '--mount', 'sh', '-c', HUB_SCRIPT],
    ];
    const hub = spawn(command, args, { stdio: ['ignore', 'ignore', 'pipe'] });
    const log = createInterface({ input: hub.stderr });
    const said: string[] = [];
    log.on('line', (line) => said.push(line));
    const ended = once(hub, 'close').then(() => {
      throw new Error(said.join('; '));
    });
    await Promise.race([namesRead(log), ended]);
    ended.catch(() => {});
    return new Network(hub, log);
  }

  /** Adds a host. @param address - one of 10.77.0.0/16 that no other host has. */
  async addHost(address: string): Promise<Host> {
    const [command = '', ...args] = [
      ...inside(this.#hub, 'user', 'mount'),
      ...DIES_WITH_US,
      ...['unshare', '--net', 'sh', '-c', 'echo; exec sleep infinity'],
    ];
    const holder = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    await once(holder.stdout, 'data');
    const host = new Host(holder, address, `port${this.#hosts.length}`);
    this.#hosts.push(host);
    await this.#ip(this.#hub, [
      `link add ${host.port} type veth peer name eth0 netns ${holder.pid}`,
      `link set ${host.port} master bridge up`,
    ]);
    await this.#ip(holder, ['link set lo up', `addr add ${address}/16 dev eth0`, 'link set eth0 up']);
    return host;
  }

  /** Replaces all DNS records: the addresses of each name, which the server gives in changing order. Names end in `.test`. */
  async setNames(names: Readonly<Record<string, readonly string[]>>): Promise<void> {
    const lines = Object.entries(names).flatMap(([name, addresses]) => addresses.map((one) => `${one} ${name}\n`));
    await this.writeFile('names', lines.join(''));
    const read = namesRead(this.#dnsLog);
    this.#hub.kill('SIGHUP');
    await read;
  }

  /** Replaces the current faults. Without arguments, it heals the network. */
  async setFaults(...faults: readonly Fault[]): Promise<void> {
    const ports = (hosts: readonly Host[]) => `{ ${hosts.map(({ port }) => port).join(', ')} }`;
    const rules = faults.flatMap(({ between: [some, others], protocol, aboveBytes, oneWay }) => {
      const which = `${protocol ? `ip protocol ${protocol}` : ''} ${aboveBytes ? `ip length > ${aboveBytes}` : ''}`;
      if (oneWay) {
        const opening = protocol === 'tcp' ? 'tcp flags & (syn | ack) == syn' : '';
        return [`iifname ${ports(some)} oifname ${ports(others)} ${which} ${opening} drop`];
      }
      return [
        `iifname ${ports(some)} oifname ${ports(others)} ${which} drop`,
        `iifname ${ports(others)} oifname ${ports(some)} ${which} drop`,
      ];
    });
    const lines = ['flush chain bridge field paths', ...rules.map((rule) => `add rule bridge field paths ${rule}`)];
    // One transaction.
    await runIn(this.#hub, ['nft', '-f', '-'], lines);
  }

  /** Writes a file that processes on the hosts find as `/mnt/NAME`. It exists only in this network. */
  async writeFile(name: string, text: string): Promise<void> {
    await writeFile(`/proc/${this.#hub.pid}/root/mnt/${name}`, text);
  }

  /** Removes everything. */
  async close(): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.remove()));
    await kill(this.#hub);
  }

  async #ip(where: ChildProcess, lines: readonly string[]): Promise<void> {
    await runIn(where, ['ip', '-batch', '-'], lines);
  }
}

/** @returns the command that runs what follows it in namespaces of a process. */
function inside({ pid }: ChildProcess, ...namespaces: readonly ('user' | 'mount' | 'net')[]): string[] {
  return ['nsenter', '--preserve-credentials', `--target=${pid}`, ...namespaces.map((name) => `--${name}`)];
}

async function runIn(where: ChildProcess, command: readonly string[], input: readonly string[]): Promise<void> {
  const [enter = '', ...args] = [...inside(where, 'user', 'net'), ...command];
  const running = run(enter, args);
  running.child.stdin?.end(`${input.join('\n')}\n`);
  await running;
}

/** Resolves when the DNS server has read its names again. */
function namesRead(log: Interface): Promise<void> {
  return new Promise((resolve) => {
    const look = (line: string) => {
      if (!line.includes('read /mnt/names')) return;
      log.off('line', look);
      resolve();
    };
    log.on('line', look);
  });
}

/** Kills a process if it is running, and waits for its exit. */
export async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, 'close');
  child.kill('SIGKILL');
  await ended;
}
