/**
 * Accounts for what each user costs a gateway, over all of the user's connections: memory, and deliveries caused.
 * Every packet of a client or leaf that causes work passes through an {@link Intake}. It starts at once, or waits
 * until its user is within the limits again. Users that wait take turns.
 */
import { isolate } from '../../base/async-context.js';
import type { Clock } from '../../base/clock.js';
import { Queue } from '../../base/queue.js';
import { TokenBucket } from '../../base/token-bucket.js';
import { afterTurn } from '../../base/turns.js';
import { decodedSize } from '../../codec/decoded-size.js';
import { SharedFrames } from './shared-frames.js';

/** A burst of deliveries may be as large as what the rate allows in this time. */
const BURST_MS = 2000;
/** A delivery counts once more for this many bytes of its message. Source: estimate of equal CPU time. */
const DELIVERY_BYTES = 2048;
/** Decoding a value counts as one delivery for this many bytes of its memory. Source: as above. */
const DECODE_BYTES = 256;
/** Starting a packet takes as long as this many deliveries. Source: as above. */
const PACKET_WORK = 16;
/** The work that one user, and all together, may start in a turn of the event loop. Source: about 5 and 40 ms. */
const USER_TURN_WORK = 2048;
const TURN_WORK = 16_384;
/** Deliveries count less against a turn, because those of one turn share their system calls. */
const GATHERED_SHARE = 1 / 8;
/** A payload up to this size is not measured. It counts as if every byte were an empty object. */
const SMALL_PAYLOAD_BYTES = 512;
const EXPANSION = 64;
/** A user who holds less than this may start small calls in a gateway that is full. */
const RESERVED_BYTES = 32 * 1024;
/** The memory of a packet beside its payload. Source: estimate. */
const PACKET_BYTES = 1024;
/** Packets that wait, and send queues, may each take this multiple of a user's memory limit. */
const QUEUED_FACTOR = 2;
/** The send queues of a user with very many connections may hold this much for each. */
const QUEUED_BYTES_EACH = 256 * 1024;
/** Responses wait beside a full send queue up to this multiple of a user's memory limit. */
const RESPONSES_FACTOR = 8;
/**
 * The most that one user counts against the gateway's memory limit, and the most that the user's responses do.
 * Their size is known too late to refuse them, and they stay for as long as a slow link needs.
 */
const USER_SHARE = 3 / 4;
const RESPONSES_SHARE = 1 / 8;
/** Reading a message takes as long as reading this many bytes more. Source: measured, 20 µs. */
const READ_BYTES = 4096;
/** A burst of reads may be as large as what their rate allows in this time. */
const READ_BURST_MS = 100;
/** Paused sockets that are resumed in one turn. Each may have a full window of packets to read. */
const RESUMED_MAX = 2;
/** How often packets that wait for a rate are tried again. */
const RETRY_MS = 10;

/** The limits of one user. */
interface UserLimits {
  readonly messagesPerS: number;
  readonly bytesPerS: number;
  readonly queueBytesMax: number;
  readonly deliveriesPerS: number;
  readonly memoryBytesPerUserMax: number;
}

interface AccountsOptions {
  readonly clock: Clock;
  readonly memoryBytesMax: number;
  /** The requests that one user may have running. */
  readonly requestsMax: number;
  decode(payload: Uint8Array): unknown;
}

/** The work that one packet causes. */
export interface Job {
  /** The size of its frame. */
  readonly bytes: number;
  /** The encoded value that it carries. */
  readonly payload?: Uint8Array | undefined;
  /** A callback or handler keeps the decoded value until `release` is called. */
  readonly holds?: 'message' | 'request' | undefined;
  /** The number of its receivers, as far as it is known before. A job that has this waits for `deliveriesPerS`. */
  readonly receivers?: (() => number) | undefined;
  /** Takes it from the rate limit of its connection. @returns false if it must wait. */
  take?(): boolean;
  /** Called when it is the first of its intake. @returns true if it has moved elsewhere, and holds up no others. */
  divert?(): boolean;
  /** Must not throw. */
  start(release: () => void): void;
}

/** One connection of a user. */
interface UserConnection {
  /** The size of its send queue, without the frames in {@link Account.frames}. */
  readonly queuedBytes: number;
  /** The size of those frames. */
  readonly sharedBytes: number;
  /** `queuedBytes` when the account last counted it. */
  countedBytes: number;
  /** Ends the connection. */
  overflow(reason: string): void;
  /** Stops or continues reading, if its socket can. */
  setPaused(isPaused: boolean): void;
}

/** Packets of one connection that have not started, in order. */
export class Intake {
  jobs: Queue<Job> | undefined;

  constructor(readonly account: Account) {}

  /** Starts a job now, or later after the earlier ones. */
  add(job: Job): void {
    const { account } = this;
    if (!this.jobs && job.divert?.()) return;
    if (!this.jobs && account.mayStart(job, true)) {
      account.start(job);
      return;
    }
    this.jobs ??= new Queue();
    this.jobs.push(job);
    account.waitingBytes += job.bytes + PACKET_BYTES;
    account.wait(this);
  }

  /** Starts the first job if it may. */
  next(yields = true): boolean {
    const job = this.jobs?.first;
    const isDiverted = job?.divert?.();
    if (!job || !(isDiverted || this.account.mayStart(job, yields))) return false;
    this.#shift();
    if (!isDiverted) this.account.start(job);
    return true;
  }

  /** Drops the jobs that wait. @returns their number. */
  clear(): number {
    const size = this.jobs?.size ?? 0;
    while (this.jobs) this.#shift();
    return size;
  }

  #shift(): void {
    const { account, jobs } = this;
    account.waitingBytes -= (jobs?.shift()?.bytes ?? 0) + PACKET_BYTES;
    if (jobs?.size) return;
    this.jobs = undefined;
    account.waiting?.delete(this);
  }
}

/** What one user costs. */
export class Account {
  /** An array, because most users have one. */
  connections: readonly UserConnection[] = [];
  /** The intakes that have jobs, in the order of their turns. */
  waiting: Set<Intake> | undefined;
  waitingBytes = 0;
  /** Decoded values in callbacks and handlers, and responses beside a full send queue. */
  #heldBytes = 0;
  /** The part of that which channel messages hold. */
  #messageBytes = 0;
  #responseBytes = 0;
  #frames: SharedFrames | undefined;
  #requests = 0;
  #queuedBytes = 0;
  /** They count milliseconds at the user's rate, which an admission may change. Absent while full, to save memory. */
  #deliveries: TokenBucket | undefined;
  #reads: TokenBucket | undefined;
  /** The connections that are not read, in the order of their turns. */
  #paused: Set<UserConnection> | undefined;
  #turn = -1;
  #turnWork = 0;

  /** @param limits - those of the user's latest admission. */
  constructor(
    private readonly all: Accounts,
    readonly key: unknown,
    public limits: UserLimits,
  ) {}

  /** The memory of the waiting packets above their limit. From 0 on, calls must be refused. */
  get excessBytes(): number {
    return this.waitingBytes - QUEUED_FACTOR * this.limits.memoryBytesPerUserMax;
  }

  /** The reason for such a refusal. */
  get overload(): string {
    const limit = `the gateway's limits.memoryBytesPerUserMax (${this.limits.memoryBytesPerUserMax})`;
    return `too many calls of this user are waiting; see ${limit} and limits.deliveriesPerS`;
  }

  /** The frames in the send queues of a user with several connections. */
  get frames(): SharedFrames {
    this.#frames ??= new SharedFrames();
    return this.#frames;
  }

  /** What the user counts against the gateway's limit. It always leaves a part to the others. */
  get #chargedBytes(): number {
    const { memoryBytesMax } = this.all.options;
    const unchargedBytes = Math.max(0, this.#responseBytes - RESPONSES_SHARE * memoryBytesMax);
    return Math.floor(Math.min(this.#heldBytes - unchargedBytes, USER_SHARE * memoryBytesMax));
  }

  /** Drops the buckets that are full. @returns whether forgetting the account would change nothing. */
  sweep(nowMs: number): boolean {
    if (this.#deliveries?.waitMs(BURST_MS, nowMs) === 0) this.#deliveries = undefined;
    if (this.#reads?.waitMs(READ_BURST_MS, nowMs) === 0) this.#reads = undefined;
    return !this.#deliveries && !this.#reads && this.connections.length + this.#heldBytes + this.waitingBytes === 0;
  }

  /** The cost of a job is known only once it has started, so each limit can be exceeded by one job. */
  mayStart(job: Job, yields: boolean): boolean {
    const { all } = this;
    const { clock, requestsMax, memoryBytesMax } = all.options;
    if (yields && (all.turnWork >= TURN_WORK || (this.#turn === all.turn && this.#turnWork >= USER_TURN_WORK))) {
      all.wake();
      return false;
    }
    const isSmall = (job.payload?.length ?? 0) <= SMALL_PAYLOAD_BYTES;
    if (job.holds) {
      // Running requests must not block the user's chat.
      const heldBytes = isSmall && job.holds === 'message' ? this.#messageBytes : this.#heldBytes;
      if (heldBytes >= this.limits.memoryBytesPerUserMax) return false;
      if (job.holds === 'request' && this.#requests >= requestsMax) return false;
      const totalBytes = all.heldBytes + Math.max(0, heldBytes - this.#chargedBytes);
      if (totalBytes >= memoryBytesMax && !(isSmall && heldBytes < RESERVED_BYTES)) return false;
    }
    const isInDebt = (job.receivers || !isSmall) && this.#deliveries && this.#deliveries.available(clock.now()) <= 0;
    if (!isInDebt && (job.take?.() ?? true)) return true;
    all.retryLater();
    return false;
  }

  start(job: Job): void {
    const { all } = this;
    const length = job.payload?.length ?? 0;
    const isMeasured = length > SMALL_PAYLOAD_BYTES;
    const decodedBytes = isMeasured ? all.measure(job.payload as Uint8Array) : length * EXPANSION;
    // Building objects takes longer than copying bytes, so what a value grows by counts twice.
    const decoding = isMeasured ? Math.max(length, 2 * decodedBytes - length) / DECODE_BYTES : 0;
    this.#work(PACKET_WORK + decoding);
    this.spend(decoding + deliveriesOf(job.receivers?.() ?? 0, job.bytes));
    job.start(job.holds ? this.#hold(PACKET_BYTES + job.bytes + decodedBytes, job.holds) : ignore);
  }

  /** Counts deliveries that a job has made at once, without yielding. */
  delivered(receivers: number, bytes: number): void {
    this.#work(receivers * GATHERED_SHARE);
    this.spend(deliveriesOf(receivers, bytes));
  }

  /** Counts a message from a socket; even one that is refused was parsed. Above the rate, all sockets are paused. */
  read(bytes: number): void {
    const nowMs = this.all.options.clock.now();
    this.#reads ??= new TokenBucket(1000, READ_BURST_MS);
    this.#reads.spend((1000 * (bytes + READ_BYTES)) / readBytesPerS(this.limits), nowMs);
    if (this.#reads.available(nowMs) >= 0 || this.#paused?.size === this.connections.length) return;
    const isNew = !this.#paused;
    this.#paused ??= new Set();
    for (const connection of this.connections) this.#pause(connection);
    if (isNew) this.#resume();
  }

  /** Counts work, in deliveries. */
  spend(deliveries: number): void {
    if (deliveries === 0) return;
    this.#deliveries ??= new TokenBucket(1000, BURST_MS);
    this.#deliveries.spend((1000 * deliveries) / this.limits.deliveriesPerS, this.all.options.clock.now());
  }

  /**
   * Counts a response that waits beside a full send queue, so that no more of the user's calls start.
   * @returns a function that releases it; `undefined` if there is no room.
   */
  holdResponse(bytes: number): (() => void) | undefined {
    return this.#heldBytes < RESPONSES_FACTOR * this.limits.memoryBytesPerUserMax ? this.#hold(bytes) : undefined;
  }

  /** Counts a send queue that has grown. If all of the user's queues hold too much, the longest one overflows. */
  queued(connection: UserConnection): void {
    const { memoryBytesPerUserMax, queueBytesMax } = this.limits;
    const bytesMax = Math.max(
      QUEUED_FACTOR * Math.max(memoryBytesPerUserMax, queueBytesMax),
      this.connections.length * QUEUED_BYTES_EACH,
    );
    const fits = () => this.#queuedBytes + (this.#frames?.bytes ?? 0) <= bytesMax;
    this.#count(connection);
    if (fits()) return;
    let longest = connection;
    for (const one of this.connections) {
      this.#count(one);
      if (one.countedBytes + one.sharedBytes > longest.countedBytes + longest.sharedBytes) longest = one;
    }
    if (fits()) return;
    longest.overflow("the user's send queues exceed twice limits.memoryBytesPerUserMax");
  }

  wait(intake: Intake): void {
    this.waiting ??= new Set();
    this.waiting.add(intake);
    this.all.waiting.add(this);
  }

  /** Starts one job, of the connection whose turn it is. */
  next(): boolean {
    for (const intake of this.waiting ?? []) {
      if (!intake.next()) continue;
      if (this.waiting?.delete(intake)) this.waiting.add(intake);
      return true;
    }
    return false;
  }

  open(connection: UserConnection): void {
    this.connections = this.connections.concat(connection);
    this.#pause(connection);
  }

  /** A connection has ended. */
  close(connection: UserConnection): void {
    this.#queuedBytes -= connection.countedBytes;
    this.connections = this.connections.filter((one) => one !== connection);
    // Other tabs may share its socket.
    if (this.#paused?.delete(connection)) connection.setPaused(false);
    this.all.forgetIfIdle(this);
  }

  #pause(connection: UserConnection): void {
    if (!this.#paused || this.#paused.has(connection)) return;
    this.#paused.add(connection);
    connection.setPaused(true);
  }

  /** Resumes a few sockets at a time, whenever the user is within the rate. */
  #resume(): void {
    const { clock } = this.all.options;
    const paused = this.#paused;
    const waitMs = this.#reads?.waitMs(0, clock.now()) ?? 0;
    const again = () => this.#resume();
    if (!paused?.size) this.#paused = undefined;
    else if (waitMs > 0) clock.schedule(Math.min(waitMs, READ_BURST_MS), again);
    else {
      for (const connection of [...paused].slice(0, RESUMED_MAX)) {
        paused.delete(connection);
        connection.setPaused(false);
      }
      afterTurn(clock, again);
    }
  }

  #work(work: number): void {
    const { all } = this;
    this.#turnWork = work + (this.#turn === all.turn ? this.#turnWork : 0);
    this.#turn = all.turn;
    all.turnWork += work;
  }

  #count(connection: UserConnection): void {
    const { queuedBytes } = connection;
    this.#queuedBytes += queuedBytes - connection.countedBytes;
    connection.countedBytes = queuedBytes;
  }

  #hold(bytes: number, kind?: Job['holds']): () => void {
    const { all } = this;
    const count = (sign: number) => {
      all.heldBytes -= this.#chargedBytes;
      this.#heldBytes += sign * bytes;
      if (kind === 'request') this.#requests += sign;
      else if (kind === 'message') this.#messageBytes += sign * bytes;
      else this.#responseBytes += sign * bytes;
      all.heldBytes += this.#chargedBytes;
    };
    let isHeld = true;
    count(1);
    return () => {
      if (!isHeld) return;
      isHeld = false;
      count(-1);
      if (all.waiting.size > 0) all.wake();
    };
  }
}

/** The accounts of one gateway. */
export class Accounts {
  heldBytes = 0;
  /** The accounts that have jobs, in the order of their turns. */
  readonly waiting = new Set<Account>();
  /** Counts the turns of the event loop. One is only awaited when a job has to wait. */
  turn = 0;
  turnWork = 0;
  readonly #byUser = new Map<unknown, Account>();
  #isAwake = false;
  #isRetrying = false;

  constructor(readonly options: AccountsOptions) {}

  /** Adds a connection to the account of its user. */
  open(user: string | undefined, limits: UserLimits, connection: UserConnection): Account {
    // Without a user, the id is the browser's own choice.
    const key = user || Symbol();
    const account = this.#byUser.get(key) ?? new Account(this, key, limits);
    this.#byUser.set(key, account);
    account.limits = limits;
    account.open(connection);
    return account;
  }

  /** An account outlives its connections while it has costs, so that reconnecting gains nothing. */
  forgetIfIdle(account: Account): void {
    if (account.sweep(this.options.clock.now()) && this.#byUser.get(account.key) === account)
      this.#byUser.delete(account.key);
  }

  sweep(): void {
    for (const account of this.#byUser.values()) this.forgetIfIdle(account);
  }

  /** The memory of a payload once it is decoded. One that cannot be decoded may have taken as long as the largest. */
  measure(payload: Uint8Array): number {
    try {
      return decodedSize(this.options.decode(payload));
    } catch {
      return payload.length * EXPANSION;
    }
  }

  /** Starts the jobs that may, in the next turn. */
  wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    isolate(() => afterTurn(this.options.clock, () => this.#run()));
  }

  retryLater(): void {
    if (this.#isRetrying) return;
    this.#isRetrying = true;
    const retry = () => {
      this.#isRetrying = false;
      if (!this.#isAwake) this.#run();
    };
    isolate(() => this.options.clock.schedule(RETRY_MS, retry));
  }

  #run(): void {
    this.#isAwake = false;
    this.turn++;
    this.turnWork = 0;
    for (const account of this.waiting) {
      if (this.turnWork >= TURN_WORK) {
        this.wake();
        return;
      }
      const hasStarted = account.next();
      if (hasStarted || !account.waiting?.size) this.waiting.delete(account);
      // At the end of the set, where this loop finds it again.
      if (account.waiting?.size) this.waiting.add(account);
    }
  }
}

function deliveriesOf(receivers: number, bytes: number): number {
  return receivers * (1 + bytes / DELIVERY_BYTES);
}

/** At least twice the limits of one connection. */
function readBytesPerS({ deliveriesPerS, bytesPerS, messagesPerS }: UserLimits): number {
  return Math.max(deliveriesPerS * DECODE_BYTES, 2 * (bytesPerS + messagesPerS * READ_BYTES));
}

function ignore(): void {}
