/** `count` and `isOnline`, which query every hub on each call. */
import { GossipError, memberClosed } from '../../base/errors.js';
import type { ModuleHost } from '../../cluster/module-host.js';
import type { MemberId } from '../../index.js';
import type { Hub } from './hub/hub.js';
import type { ChannelCount } from './provider.js';

/** The channel whose subscriptions to count, or the user to look for. */
export interface Query {
  readonly count?: string;
  readonly online?: string;
}

/** The response of one hub. For `online`, `users` has the user if it is connected. */
export interface Tally {
  readonly users: readonly string[];
  readonly subscriptions: number;
}

/** What a census needs of its hub's shell. */
interface CensusOwner {
  readonly host: Pick<ModuleHost, 'arrivingServers' | 'cluster' | 'closed' | 'firstJoin' | 'member' | 'isNative'>;
  readonly hub: Hub;
  /** Sends the request that finds hubs. */
  request(id: MemberId, query: Query): Promise<unknown>;
}

/** The prefix of the tag that a leaf has for its user. */
const USER_TAG = 'user=';
/** At most this many broadcast recipients are looked up per interval. Source: guess. */
const CHECKS_MAX = 20;
const CHECKS_MS = 10_000;

export class Census {
  /** For each gateway of this member, whether a user is connected to it. */
  readonly gateways = new Set<(user: string) => boolean>();
  readonly #checkedTags = new Set<string>();
  #checkedMs = Number.NEGATIVE_INFINITY;
  #hasWarned = false;

  constructor(private readonly owner: CensusOwner) {}

  /** The other members that are hubs, or may be. The mesh learns of a member only when it has appeared. */
  hubs(): MemberId[] {
    const { host, hub } = this.owner;
    const arriving = host.arrivingServers().flatMap(({ id }) => (host.isNative(id) ? id : []));
    return [...new Set([...hub.mesh.ids(), ...arriving])];
  }

  /** The response of this hub. */
  tally({ count = '', online }: Query): Tally {
    if (online !== undefined)
      return { users: [...this.gateways].some((has) => has(online)) ? [online] : [], subscriptions: 0 };
    const users = new Set<string>();
    let subscriptions = 0;
    for (const { user, reads, watches } of this.owner.hub.rooms.all.get(count)?.ready.keys() ?? []) {
      if (!reads && !watches) continue;
      subscriptions++;
      if (user !== undefined) users.add(user);
    }
    return { users: [...users], subscriptions };
  }

  /** @throws GossipError `ERR_UNREACHABLE`, `ERR_CLOSED` */
  async take(query: Query): Promise<ChannelCount> {
    const { host } = this.owner;
    const call = query.online === undefined ? 'count()' : 'isOnline()';
    if (host.firstJoin?.isRunning) await host.firstJoin.defer(null, () => {});
    const { tallies, failures } = await this.#requestAll(query);
    if (host.closed.aborted) throw memberClosed();
    if (host.cluster.status === 'connecting')
      throw new GossipError('ERR_UNREACHABLE', `${call} reached no other server: no seed has responded yet`);
    if (failures.length > 0)
      throw new GossipError('ERR_UNREACHABLE', `these servers did not respond to ${call}: ${failures.join(', ')}`);
    return {
      users: new Set(tallies.flatMap(({ users }) => users)).size,
      subscriptions: tallies.reduce((sum, { subscriptions }) => sum + subscriptions, 0),
    };
  }

  /** Warns once of a broadcast to a user who is connected, but not as a leaf. */
  async checkBroadcast(tag: string, nowMs: number): Promise<void> {
    if (this.#hasWarned || !tag.startsWith(USER_TAG)) return;
    const { cluster } = this.owner.host;
    if (nowMs - this.#checkedMs > CHECKS_MS) {
      this.#checkedMs = nowMs;
      this.#checkedTags.clear();
    }
    if (this.#checkedTags.size >= CHECKS_MAX || this.#checkedTags.has(tag)) return;
    this.#checkedTags.add(tag);
    const hasReceiver = () => cluster.members().some(({ tags }) => tags.includes(tag));
    if (hasReceiver()) return;
    const { tallies } = await this.#requestAll({ online: tag.slice(USER_TAG.length) });
    if (this.#hasWarned || tallies.every(({ users }) => users.length === 0) || hasReceiver()) return;
    this.#hasWarned = true;
    const fix = 'call channels.sendToUser(), and client.on() in the browser';
    cluster.logger.warn(`a broadcast to a user reached nobody, because clients receive no broadcasts; ${fix}`, { tag });
  }

  /** Skips the members that have left or are no hubs. Never rejects. */
  async #requestAll(query: Query): Promise<{ tallies: Tally[]; failures: string[] }> {
    const { host, request } = this.owner;
    const tallies = [this.tally(query)];
    const failures: string[] = [];
    const sendRequest = async (id: MemberId) => {
      const fail = (why: string) =>
        failures.push(`${id} at ${host.member(id)?.address ?? 'an unknown address'} (${why})`);
      try {
        const response = await request(id, query);
        if (isTally(response)) tallies.push(response);
        else if (response) fail('its response is malformed');
      } catch (error) {
        const { code } = error as GossipError;
        if (code !== 'ERR_NO_HANDLER' && this.hubs().includes(id)) fail(code);
      }
    };
    await Promise.all(this.hubs().map(sendRequest));
    return { tallies, failures };
  }
}

function isTally(value: unknown): value is Tally {
  const { users, subscriptions } = Object(value);
  return Array.isArray(users) && Number.isInteger(subscriptions);
}
