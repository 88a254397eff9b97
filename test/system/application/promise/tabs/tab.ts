/** A page with a leaf or a client, and what happens to its device and its link. Each fault resolves when it is over. */
import { Member, type Process } from '../../application.js';
import { HIDDEN_TIMER_MS, type Page } from '../../platform/page.js';
import type { Fleet } from '../fleet.js';
import type { Call, Kind, Ledger } from './ledger.js';

/** The interval of timers in a page that has just been hidden. */
const BACKGROUND_TIMER_MS = 1000;
/** In bytes per second. The first is just above the 52 kbit/s that a connection needs. */
const SLOW_RATES = [7000, 8000, 16_000, 32_000] as const;
/** How long further faults wait for the calls that a tab makes after waking. It is longer than any call's timeout. */
const SENT_MS = 100_000;

interface Period {
  readonly fromMs: number;
  readonly untilMs: number;
}

export class Tab {
  /** The calls that it made just after waking, with a clock that was not set back. */
  readonly wakingCalls: Call[] = [];
  /** The sleeps in which its clock was set back. */
  readonly hiddenSleeps: Period[] = [];
  /** When its link was slow. */
  readonly backlogs: Period[] = [];

  /** @param isMild - no fault takes longer than gateways keep messages. */
  constructor(
    readonly process: Process,
    private readonly page: Page,
    private readonly fleet: Fleet,
    private readonly ledger: Ledger,
    private readonly isMild: boolean,
  ) {}

  /** What it can send. */
  get kinds(): Kind[] {
    return this.process instanceof Member ? ['channel', 'request', 'broadcast', 'send'] : ['channel', 'request'];
  }

  /** What it can be sent. */
  get incomingKinds(): Kind[] {
    return this.process instanceof Member ? ['channel', 'sendToUser', 'broadcast', 'send'] : ['channel', 'sendToUser'];
  }

  /** Its page is running. */
  get isAwake(): boolean {
    return this.process.isActive && this.process.nowMs < this.fleet.app.nowMs + 1;
  }

  async reset(): Promise<void> {
    this.#log('loses its connection');
    for (const socket of this.process.sockets) socket.reset();
  }

  /** As after a change of network. */
  async silence(): Promise<void> {
    this.#log('has a silent connection');
    for (const socket of this.process.sockets) socket.isSilent = true;
    if (this.#sometimes()) this.page.emit('online');
  }

  /** Without a signal, the connection stalls. With the radio off, it ends, and the page gets `online` afterward. */
  async offline(): Promise<void> {
    const [ms, isNoticed] = [this.#duration(), this.#sometimes()];
    this.#log(`is offline for ${ms} ms`);
    const reconnect = this.#cut();
    if (isNoticed) await this.reset();
    await this.fleet.app.sleep(ms);
    reconnect();
    if (isNoticed) this.page.emit('online');
  }

  async flap(): Promise<void> {
    const { fleet } = this;
    const [endMs, upMs] = [fleet.app.nowMs + fleet.between(15_000, 100_000), fleet.oneOf(4000, 4000, 15_000)];
    while (fleet.app.nowMs < endMs) {
      await (this.isMild || fleet.oneOf(true, true, false) ? this.reset() : this.silence());
      await fleet.wait(this.isMild ? 3000 : 200, upMs);
    }
  }

  async hide(): Promise<void> {
    const { fleet, page } = this;
    const [ms, timerMs] = [this.#duration(), fleet.oneOf(BACKGROUND_TIMER_MS, HIDDEN_TIMER_MS)];
    this.#log(`is hidden for ${ms} ms, with timers every ${timerMs} ms`);
    page.setHidden(true, timerMs);
    await fleet.app.sleep(ms / 2);
    if (this.#sometimes()) await this.reset();
    await fleet.app.sleep(ms / 2);
    page.setHidden(false);
  }

  /** The page runs nothing. Its clocks go on, and its socket keeps what arrives. */
  async freeze(ms = this.#duration()): Promise<void> {
    const { fleet, page, process } = this;
    page.setHidden(true, BACKGROUND_TIMER_MS);
    await this.#lastCalls();
    page.emit('freeze');
    await fleet.app.sleep(1);
    this.#log(`is frozen for ${ms} ms`);
    process.work(ms);
    await fleet.app.sleep(ms);
    page.emit('resume');
    page.setHidden(false);
    await this.#firstCalls(true);
  }

  /** The device runs nothing and has no link. Outside Windows, its monotonic clock and its timers stop. */
  async sleep(woken = (mustArrive: boolean) => this.#firstCalls(mustArrive)): Promise<void> {
    const { fleet, page, process } = this;
    const [ms, stops, hides] = [this.#duration(), fleet.oneOf(true, true, true, false), this.#sometimes()];
    const stepMs = this.isMild ? 0 : fleet.oneOf(0, 0, 0, this.#step());
    if (hides) page.setHidden(true, BACKGROUND_TIMER_MS);
    await this.#lastCalls();
    this.#log(`sleeps for ${ms} ms, its monotonic clock ${stops ? 'stops' : 'runs'}, its date is set by ${stepMs} ms`);
    const reconnect = this.#cut();
    const fate = fleet.oneOf('kept', 'silent', 'reset');
    if (fate !== 'kept') for (const socket of process.sockets) socket.isSilent = true;
    process[stops ? 'suspend' : 'work'](ms);
    process.skewMs += stepMs;
    if (stepMs < 0) this.hiddenSleeps.push({ fromMs: fleet.app.nowMs, untilMs: fleet.app.nowMs + ms });
    await fleet.app.sleep(ms);
    this.#log(`wakes, and its connection is ${fate}`);
    if (fate === 'reset') await this.reset();
    if (hides) page.setHidden(false);
    const radio = fleet.wait(0, fleet.oneOf(0, 4000)).then(reconnect);
    await Promise.all([radio, woken(stepMs >= 0)]);
  }

  /** A leaf makes its last calls just after a sleep, and calls `leave()` in the same turn. */
  sleepAndLeave(): Promise<void> {
    const { process } = this;
    return this.sleep(async (mustArrive) => {
      await this.fleet.wait(0, this.fleet.oneOf(0, 300, 3000));
      this.#log('leaves');
      process.isStopping = true;
      await process.run(() => {
        const calls = this.#callEach();
        if (mustArrive) this.wakingCalls.push(...calls);
        return (process as Member).cluster.leave();
      });
    });
  }

  async setClock(): Promise<void> {
    const stepMs = this.#step();
    this.#log(`has its date set by ${stepMs} ms`);
    this.process.skewMs += stepMs;
    // A step that no code sees before a sleep is one in that sleep.
    await this.fleet.app.sleep(2000);
  }

  /** The link becomes slow, and up to three minutes of messages wait for it while something else happens. */
  async backlog(meanwhile: () => Promise<unknown>): Promise<void> {
    const { fleet, ledger, process } = this;
    const { app } = fleet;
    const [bytesPerS, ms] = [fleet.oneOf(...SLOW_RATES), fleet.between(fleet.oneOf(10_000, 130_000), 180_000)];
    const isUpload = fleet.oneOf(true, false, false, false);
    const [from, to] = isUpload ? [process, ledger.service] : [ledger.service, process];
    const kind = fleet.oneOf(...(isUpload ? this.kinds : this.incomingKinds));
    const bytes = fleet.oneOf(4000, 4000, 30_000);
    const count = Math.min(isUpload ? 40 : 400, Math.ceil((bytesPerS * ms) / 1000 / bytes));
    this.#log(`has ${bytesPerS} B/s, and ${isUpload ? 'sends' : 'is sent'} ${count} × ${kind} of ${bytes} B`);
    process.throttle(bytesPerS);
    const takesMs = (1000 * count * bytes) / bytesPerS;
    const fromMs = app.nowMs;
    for (let n = 0; n < count; n++) {
      from.spawn(() => ledger.call(from, kind, to, bytes));
      if (n % 10 === 9) await app.sleep(100);
    }
    await fleet.wait(0, Math.floor(takesMs));
    // Most other faults end the connection, and the backlog with it.
    await (this.#sometimes() ? this.freeze(fleet.between(5000, 60_000)) : meanwhile());
    await app.sleep(Math.max(0, fromMs + takesMs - app.nowMs));
    this.backlogs.push({ fromMs, untilMs: app.nowMs });
    this.#log('has a fast link again');
    process.throttle(undefined);
  }

  /** Makes one call of each kind. Use it inside the process. */
  #callEach(): Call[] {
    return this.kinds.map((kind) => this.ledger.call(this.process, kind, this.ledger.service));
  }

  async #callService(): Promise<Call[]> {
    const calls: Call[] = [];
    await this.process.run(() => calls.push(...this.#callEach()));
    return calls;
  }

  /** The pause that follows finds them unsent, in flight or unconfirmed. */
  async #lastCalls(): Promise<void> {
    if (this.#sometimes()) await this.#callService();
    await this.fleet.wait(0, this.fleet.oneOf(60, 60, 1000));
  }

  /** No further fault begins until they have arrived. */
  async #firstCalls(mustArrive: boolean): Promise<void> {
    const { fleet } = this;
    if (fleet.oneOf(true, false, false)) return;
    await fleet.wait(0, fleet.oneOf(0, 300, 3000));
    const calls = await this.#callService();
    if (mustArrive) this.wakingCalls.push(...calls);
    const isOpen = ({ settled, arrivals }: Call) => !settled && !arrivals.has(this.ledger.service);
    for (let ms = 0; ms < SENT_MS && calls.some(isOpen); ms += 250) await fleet.app.sleep(250);
  }

  /** @returns the function that ends the cut. */
  #cut(): () => void {
    const { partitions } = this.fleet.app.world;
    const side = new Set([this.process]);
    partitions.add(side);
    return () => void partitions.delete(side);
  }

  /** Around the limits: a suspicion, the minute of a replay, and the two and three minutes for which ids are known. */
  #duration(): number {
    const { fleet } = this;
    if (this.isMild) return fleet.between(1000, 25_000);
    const [minS, maxS] = fleet.oneOf([1, 10], [10, 60], [60, 130], [110, 200], [200, 400]);
    return fleet.between(minS * 1000, maxS * 1000);
  }

  #step(): number {
    return this.fleet.oneOf(1, -1) * this.fleet.oneOf(3, 40, 300, 3600, 86_400) * 1000;
  }

  #sometimes(): boolean {
    return this.fleet.oneOf(true, false);
  }

  #log(text: string): void {
    this.fleet.app.log(`=== ${this.process.name} ${text}`);
  }
}
