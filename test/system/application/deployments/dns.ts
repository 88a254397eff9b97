/** The DNS of a deployment with two address families or with a name for each pod, and its outages. */
import { formatHostPort } from '../../../../src/transport/address.js';
import { socketTransport } from '../../../../src/transport/socket/socket.node.js';
import type { Transport } from '../../../../src/transport/transport.js';
import { type Application, PORT, sleep } from '../application.js';
import type { Host } from '../platform/host.js';

/**
 * `dual-stack`: each pod has an A and an AAAA record, and listens on IPv4. `mixed`: every other pod listens on IPv6, and
 * each is listed only in its own family. `pods`: each pod advertises its name, as in a StatefulSet.
 */
export type Names = 'dual-stack' | 'mixed' | 'pods';

/** How long a lookup takes when the server is silent. Source: glibc. */
const TIMEOUT_MS = 10_000;

export class Dns {
  outage: 'fails' | 'hangs' | undefined;
  /** The most lookups of one name that one pod has had at once. */
  pendingMax = 0;
  /** By address, which a restarted container keeps. */
  readonly #listensOnIpv6 = new Map<string, boolean>();

  constructor(
    private readonly app: Application,
    private readonly pods: ReadonlySet<Host>,
    private readonly names: Names | undefined,
  ) {}

  /** Creates the transport of a pod. Call it inside that process. */
  transport(pod: Host): Transport {
    const pending: string[] = [];
    const lookupIp = async (name: string) => {
      const { outage } = this;
      pending.push(name);
      this.pendingMax = Math.max(this.pendingMax, pending.filter((one) => one === name).length);
      await sleep(outage === 'hangs' ? TIMEOUT_MS : 1);
      pending.splice(pending.indexOf(name), 1);
      if (outage) throw Object.assign(new Error(`getaddrinfo EAI_AGAIN ${name}`), { code: 'EAI_AGAIN' });
      const hosts = name === 'app.test' ? this.app.dns() : [...this.pods].filter((one) => nameOf(one) === name);
      return hosts.flatMap((one) => (this.names === 'dual-stack' ? [one.ip, one.ipv6] : this.#boundIp(one)));
    };
    return socketTransport({
      bind: this.names === 'dual-stack' ? `:${PORT}` : formatHostPort(this.#boundIp(pod), PORT),
      ...(this.names === 'pods' && { advertise: nameOf(pod) }),
      resolver: { lookupIp, lookupSrv: async () => [] },
    });
  }

  #boundIp({ ip, ipv6 }: Host): string {
    const families = this.#listensOnIpv6;
    if (!families.has(ip)) families.set(ip, this.names === 'mixed' && families.size % 2 === 1);
    return families.get(ip) ? ipv6 : ip;
  }
}

function nameOf({ hostname }: Host): string {
  return `${hostname}.app.test`;
}
