/**
 * Decides when a room wakes and sleeps. A sleep is a move that is announced at the next wake, so no session is saved.
 * See docs/internals/protocol/rooms.md.
 */
import { errorMessage } from '../base/errors.js';
import { upgradeHeaders } from '../transport/websocket/pushed.js';
import { TO_GATEWAY, type ToGateway } from '../wire/client-packets.js';
import { type Definition, RoomMember } from './member.js';
import type { ObjectSocket, Platform } from './platform.js';
import type { Returning } from './returning.js';
import { Sockets } from './sockets.js';

type State<Extra> =
  | { readonly name: 'asleep' }
  | { readonly name: 'waking'; readonly member: Promise<RoomMember<Extra>> }
  | { readonly name: 'awake'; readonly member: RoomMember<Extra> }
  | { readonly name: 'falling asleep'; readonly ended: Promise<void> };

/** How often an awake room checks whether it may sleep. Source: guess. */
const CHECK_MS = 500;
/** A client that misses a change of presence notices it 10 s after a resume, and each resume restarts that time. */
const ADVISED_SLEEP_MS_MIN = 15_000;

/** @returns `undefined` for a piece of a frame, or anything else that is no packet. */
function packetIn(data: ArrayBuffer): ToGateway | undefined {
  try {
    return TO_GATEWAY.decode(new Uint8Array(data));
  } catch {
    return undefined;
  }
}

export class Room<Extra> {
  readonly #sockets: Sockets;
  #state: State<Extra> = { name: 'asleep' };
  /** Calls of `use` that have not ended. */
  #uses = 0;
  #activeMs = 0;
  #hasWarned = false;

  constructor(
    private readonly platform: Platform,
    private readonly definition: Definition<Extra>,
  ) {
    this.#sockets = new Sockets(platform);
    this.#sockets.close('unparked');
  }

  /**
   * Takes a visitor's socket.
   * @returns the headers of the upgrade response, or `undefined` if the room cannot start, which is logged.
   */
  async accept(request: Request, socket: ObjectSocket): Promise<Headers | undefined> {
    const member = await this.#wake().catch(() => {});
    if (!member) return undefined;
    const headers = upgradeHeaders(member.gateway, request);
    member.gateway.accept(this.#sockets.accept(socket, headers), request);
    return headers;
  }

  /** As `RoomObject.use`. */
  async use<T>(work: (room: RoomMember<Extra>['room']) => T): Promise<Awaited<T>> {
    this.#uses++;
    try {
      const member = await this.#wake();
      member.recall();
      await member.returning.returned();
      return await work(member.room);
    } finally {
      this.#uses--;
      this.#activeMs = this.platform.clock.now();
    }
  }

  async message(socket: ObjectSocket, data: string | ArrayBuffer): Promise<void> {
    const link = this.#sockets.linkOf(socket);
    if (link) return link.emit({ type: 'message', data });
    // Acknowledgements and a `pong` may follow the last position.
    if (typeof data === 'string') return;
    const packet = packetIn(data);
    // A call is dropped, and its client repeats it after the move.
    if (packet?.kind !== 'pong') (await this.#recall(socket))?.received(socket, packet);
  }

  async closed(socket: ObjectSocket, code: number, reason: string): Promise<void> {
    if (!this.#sockets.attachmentOf(socket)) return;
    const recalled = this.#recall(socket);
    this.#sockets.closed(socket, code, reason);
    (await recalled)?.closed(socket);
  }

  /** Wakes the room for an event of a socket, if that is parked. @returns `undefined` if the room is not awake. */
  async #recall(socket: ObjectSocket): Promise<Returning | undefined> {
    const attachment = this.#sockets.attachmentOf(socket);
    const isParked = attachment?.isogossip === 'parked';
    if (!isParked && this.#state.name !== 'awake') return undefined;
    const member = await this.#wake().catch(() => {});
    if (isParked) member?.recall([socket, attachment]);
    return member?.returning;
  }

  /** The room stays awake for at least {@link CHECK_MS} after this has resolved. */
  async #wake(): Promise<RoomMember<Extra>> {
    const state = this.#state;
    if (state.name === 'awake' || state.name === 'waking') return state.member;
    const member = this.#start(state.name === 'falling asleep' ? state.ended : undefined);
    this.#state = { name: 'waking', member };
    return member;
  }

  async #start(ended: Promise<void> | undefined): Promise<RoomMember<Extra>> {
    const { platform } = this;
    await ended;
    try {
      const member = await RoomMember.start(platform, this.#sockets, this.definition);
      this.#state = { name: 'awake', member };
      this.#activeMs = platform.clock.now();
      this.#warnOfShortWakes(member.sleepAfterMs);
      this.#watch(member);
      return member;
    } catch (error) {
      this.#state = { name: 'asleep' };
      this.#log('the room did not start', error);
      // They retry with backoff, and their calls no longer wait for a move.
      this.#sockets.close('all');
      throw error;
    }
  }

  #watch(member: RoomMember<Extra>): void {
    this.platform.clock.schedule(CHECK_MS, () => (this.#mayEnd(member) ? this.#sleep(member) : this.#watch(member)));
  }

  /** Parks the clients if the room is quiet. */
  #mayEnd(member: RoomMember<Extra>): boolean {
    const nowMs = this.platform.clock.now();
    try {
      if (member.isActive()) this.#activeMs = nowMs;
      const isQuiet = !member.isServing || nowMs - this.#activeMs >= member.sleepAfterMs;
      return member.mustEnd || (isQuiet && this.#uses === 0 && member.park());
    } catch (error) {
      this.#log('the room could not check whether it may sleep', error);
      return false;
    }
  }

  #sleep(member: RoomMember<Extra>): void {
    this.#sockets.close('unparked');
    const ended = member
      .end()
      .catch((error) => this.#log('the room could not save before its sleep, so its clients will get a gap', error))
      .then(() => {
        if (this.#state.name === 'falling asleep') this.#state = { name: 'asleep' };
      });
    this.#state = { name: 'falling asleep', ended };
  }

  #warnOfShortWakes(sleepAfterMs: number): void {
    if (this.#hasWarned || sleepAfterMs >= ADVISED_SLEEP_MS_MIN) return;
    this.#hasWarned = true;
    const effect = 'browsers reconnect often, and may list users who have gone';
    this.platform.logger.warn(`option sleepAfterMs is below ${ADVISED_SLEEP_MS_MIN}, so ${effect}`);
  }

  #log(what: string, error: unknown): void {
    this.platform.logger.error(`${what}: ${errorMessage(error)}`, { stack: (error as Error | undefined)?.stack });
  }
}
