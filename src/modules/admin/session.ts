/**
 * Reaches the members of a cluster. Calls are relayed by the first member that responds, so one
 * forwarded port is enough. If that fails, a member is tried directly and through two others.
 */
import { errorMessage, GossipError } from '../../base/errors.js';
import { PLATFORM_CLOCK, unixMs } from '../../base/io-clock.js';
import type { Caller } from './caller.js';
import type { Arguments, Call, Op, Result } from './calls.js';
import type { MemberInfo, MemberRef, Unanswered } from './types.js';

/** A way to send calls to one member. */
export type Route = (call: Call, timeoutMs: number) => Promise<unknown>;

/** A member that responds at a join address, or this process's own member. */
export interface Entry extends MemberRef {
  readonly route: Route;
}

/** The result of a call to one member, with the caller's time before and after it. */
export interface MemberResponse<T> {
  readonly member: MemberInfo;
  readonly result: T;
  readonly sentMs: number;
  readonly receivedMs: number;
}

export interface MemberResponses<T> {
  readonly responses: MemberResponse<T>[];
  readonly unanswered: Unanswered[];
}

/** Calls in flight. Source: guess, far below a member's `connectionsMax`. */
const CONCURRENCY = 64;
const ROUTES_MAX = 50_000;
/** Errors of the member itself, which no other route avoids. */
const FINAL = ['ERR_REFUSED', 'ERR_OPTION', 'ERR_HANDLER', 'ERR_NO_HANDLER', 'ERR_TOO_LARGE'];

/** Why a dead member gave no result. */
export const DEAD = { reason: 'dead', message: 'it is dead' } as const;

export class AdminSession {
  /** The route that last worked for each member. */
  readonly #routes = new Map<string, Route>();
  #entry: Entry | undefined;
  /** No entry was found last time. The former one is not tried again, because its address may now be a stranger's. */
  #isLost = false;
  /** Live members that may relay when the entry cannot, or take its place. */
  #helpers: readonly MemberRef[] = [];

  /**
   * @param findEntries - starts one attempt for each join address.
   * @param mayDial - whether calls may go straight to a listed address.
   * @param onLost - called when no join address responds, before other members are tried.
   */
  constructor(
    private readonly caller: Caller,
    private readonly findEntries: () => Promise<Map<string, Promise<Entry>>>,
    readonly timeoutMs: number,
    readonly clock = PLATFORM_CLOCK,
    readonly mayDial = async (_address: string) => true,
    private readonly onLost = () => {},
  ) {}

  /** The members at the join addresses, and the processes there that refuse us, with addresses as ids. */
  async entries(): Promise<{ found: Entry[]; refusing: Unanswered[] }> {
    const attempts = await this.#enter();
    const found: Entry[] = [];
    const refusing: Unanswered[] = [];
    for (const [address, attempt] of attempts) {
      try {
        found.push(await attempt);
      } catch (error) {
        // A join address may be outdated, so ignore silence.
        const reason = reasonOf(error, 'alive');
        if (reason !== 'no-response') refusing.push({ id: address, address, reason, message: errorMessage(error) });
      }
    }
    for (const { id, route } of found) this.#routes.set(id, route);
    return { found, refusing };
  }

  /** The member table of the entry. @param brief - leaves out leaves, tags and metadata. */
  async members(brief: boolean): Promise<MemberInfo[]> {
    const read = ({ route }: Entry) => readTable((args) => route({ op: 'members', args }, this.timeoutMs), brief);
    let members = this.#entry && !this.#isLost && (await read(this.#entry).catch(() => undefined));
    if (!members) {
      await this.#enter();
      this.#routes.clear();
      const entry = this.#entry as Entry;
      members = await read(entry).catch((error: GossipError) => {
        if (error.code !== 'ERR_TIMEOUT') throw error;
        const why = 'the link is slow or loses large packets (check its MTU), or the member has stalled';
        throw new GossipError('ERR_TIMEOUT', `${entry.address} responds, but its member list does not arrive: ${why}`);
      });
    }
    const live = members.filter((one) => one.state === 'alive' && !one.via && one.library === 'current');
    this.#helpers = live.slice(0, CONCURRENCY);
    return members;
  }

  /** The full members in the table of another member. */
  membersAt(member: MemberRef): Promise<MemberInfo[]> {
    return readTable((args) => this.sendRequest(member, 'members', args), true);
  }

  /** The same with tags and metadata, by default from the entry. It makes one attempt, and is empty if that fails. */
  namedMembersAt(member: MemberRef = this.#entry as Entry): Promise<MemberInfo[]> {
    const route = this.#routes.get(member.id) ?? this.#byEntry(member);
    const page = (args: object) => route({ op: 'members', args: { ...args, serversOnly: true } }, this.timeoutMs);
    return readTable(page, false).catch(() => []);
  }

  /** Sends a call that is safe to repeat. */
  async sendRequest<Name extends Op>(
    member: MemberRef,
    op: Name,
    args: Arguments<Name>,
    timeoutMs = this.timeoutMs,
  ): Promise<Result<Name>> {
    const send = (route: Route) => route({ op, args }, timeoutMs) as Promise<Result<Name>>;
    const known = this.#routes.get(member.id);
    try {
      return await send(known ?? this.#byEntry(member));
    } catch (error) {
      if (FINAL.includes((error as GossipError).code)) throw error;
      return send(await this.findRoute(member, known ? undefined : error));
    }
  }

  /** The route to a member's advertised address. */
  direct({ id, address }: MemberRef): Route {
    return async (call, timeoutMs) => {
      if (await this.mayDial(address)) return this.caller.call(address, id, call, timeoutMs);
      throw new GossipError('ERR_UNREACHABLE', `${address} was not tried, to protect the bearer token`);
    };
  }

  /**
   * Finds a route on which a member responds.
   * @param failure - the error of the entry's route, if it was just tried.
   */
  async findRoute(member: MemberRef, failure?: unknown): Promise<Route> {
    const helpers = this.#helpers.filter(({ id }) => id !== member.id && id !== this.#entry?.id).slice(0, 2);
    const routes = [this.direct(member), ...helpers.map((helper) => relay(this.direct(helper), member))];
    const test = (route: Route) => route({ op: 'hello', args: {} }, this.timeoutMs).then(() => route);
    this.#routes.delete(member.id);
    const route = await first([failure ? Promise.reject(failure) : test(this.#byEntry(member)), ...routes.map(test)]);
    if (this.#routes.size >= ROUTES_MAX) this.#routes.clear();
    this.#routes.set(member.id, route);
    return route;
  }

  /** Sends a call to each member that can serve it. Members that have left are skipped. */
  async requestAll<Name extends Op>(
    members: readonly MemberInfo[],
    op: Name,
    argsOf: (member: MemberInfo) => Arguments<Name>,
    { timeoutMs = this.timeoutMs, triesDead = false } = {},
  ): Promise<MemberResponses<Result<Name>>> {
    const responses: MemberResponse<Result<Name>>[] = [];
    const unanswered: Unanswered[] = [];
    const queue = members.filter(({ state }) => state !== 'left').values();
    const work = async () => {
      for (const member of queue) {
        const { id, address } = member;
        const excuse = excuseOf(member, triesDead);
        const sentMs = unixMs(this.clock);
        try {
          if (excuse) unanswered.push({ id, address, ...excuse });
          else {
            // Trying the routes in turn would take two timeouts for a member that is paused or gone.
            if (member.state !== 'alive' && !this.#routes.has(id)) await this.findRoute(member);
            const result = await this.sendRequest(member, op, argsOf(member), timeoutMs);
            responses.push({ member, result, sentMs, receivedMs: unixMs(this.clock) });
          }
        } catch (error) {
          unanswered.push({ id, address, reason: reasonOf(error, member.state), message: errorMessage(error) });
        }
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    responses.sort((a, b) => byAddress(a.member, b.member));
    return { responses, unanswered: unanswered.sort(byAddress) };
  }

  /**
   * Chooses the entry: a member at a join address, or else one that was listed before.
   * @returns the attempts at the join addresses.
   */
  async #enter(): Promise<Map<string, Promise<Entry>>> {
    try {
      const attempts = await this.findEntries();
      this.#entry = await first(attempts.values());
      this.#isLost = false;
      return attempts;
    } catch (error) {
      this.#isLost = true;
      this.onLost();
      const others = this.#helpers.map(async ({ id, address }): Promise<Entry> => {
        const route = this.direct({ id, address });
        await route({ op: 'hello', args: {} }, this.timeoutMs);
        return { id, address, route };
      });
      this.#entry = await Promise.any(others).catch(() => Promise.reject(error));
      this.#isLost = false;
      return new Map();
    }
  }

  #byEntry(member: MemberRef): Route {
    const entry = this.#entry as Entry;
    return member.id === entry.id ? entry.route : relay(entry.route, member);
  }
}

export function byAddress(a: MemberRef, b: MemberRef): number {
  return a.address < b.address ? -1 : Number(a.address > b.address);
}

/** Leaves out dead members at whose address another member has responded. They were restarted. */
export function withoutRestarted(unanswered: readonly Unanswered[], responders: readonly MemberRef[]): Unanswered[] {
  const taken = new Set(responders.map(({ address }) => address));
  return unanswered.filter(({ reason, address }) => reason !== 'dead' || !taken.has(address));
}

/** The route to a member through another one. */
function relay(through: Route, { id }: Pick<MemberRef, 'id'>): Route {
  /** The relaying member must time out first, so that its error arrives. */
  const SLACK_MS = 1000;
  return (call, timeoutMs) => through({ op: 'relay', args: { to: id, call, timeoutMs } }, timeoutMs + SLACK_MS);
}

/** Resolves with the first success. If all fail, it prefers an error that proves that a member is there. */
async function first<T>(attempts: Iterable<Promise<T>>): Promise<T> {
  try {
    return await Promise.any(attempts);
  } catch (error) {
    const errors = (error as AggregateError).errors as GossipError[];
    throw errors.find(({ code }) => code === 'ERR_KEY' || code === 'ERR_REFUSED') ?? errors[0];
  }
}

async function readTable(
  page: (args: Arguments<'members'>) => Promise<unknown>,
  brief: boolean,
): Promise<MemberInfo[]> {
  /** Five times the default of `limits.membersMax`. */
  const MEMBERS_MAX = 200_000;
  const all: MemberInfo[] = [];
  while (all.length <= MEMBERS_MAX) {
    const { members, more } = (await page({ after: all.at(-1)?.id ?? '', brief })) as Result<'members'>;
    for (const member of members) all.push(member);
    if (!more || members.length === 0) return all;
  }
  throw new GossipError('ERR_TOO_LARGE', `the member table has more than ${MEMBERS_MAX} members`);
}

function excuseOf(member: MemberInfo, triesDead: boolean): Pick<Unanswered, 'reason' | 'message'> | undefined {
  const { state, library } = member;
  if (state === 'dead' && !(triesDead && library === 'current')) return DEAD;
  if (library === 'go') return { reason: 'go', message: 'it runs the Go library, which has no admin requests' };
  return undefined;
}

function reasonOf(error: unknown, state: MemberInfo['state']): Unanswered['reason'] {
  const { code } = error as GossipError;
  if (code === 'ERR_KEY') return 'wrong-key';
  if (FINAL.includes(code)) return 'refused';
  return state === 'dead' ? 'dead' : 'no-response';
}
