/**
 * Crashes and restarts. A killed member of either kind becomes suspect, then dead, for both kinds of observer, and is alive again when it
 * returns with its id at a new address.
 */
import { afterEach, expect, test } from 'vitest';
import { createHarness, describeWithGoOrStandIn, type Peer, type PeerKind, waitForAllAlive } from './harness.js';

/** Go: silent 1.5 s, scanned every 2 s, 15 s suspect, retried every second; the rest is for a loaded machine. */
const DEAD_DEADLINE_MS = 40_000;

describeWithGoOrStandIn('a member that crashes', () => {
  const harness = createHarness();
  afterEach(() => harness.endAll());

  const generation = (number: number) => ['--echo', '130', '--meta', `generation=${number}`];

  async function crew(victims: readonly PeerKind[]): Promise<{ observers: [Peer, Peer]; victims: Peer[] }> {
    const go = await harness.startPeer({ kind: 'go', args: ['--echo', '130'] });
    const iso = await harness.startPeer({ kind: 'iso', args: ['--echo', '130'], join: [go] });
    const started = await harness.startPeers(victims.map((kind) => ({ kind, args: generation(1), join: [go, iso] })));
    await waitForAllAlive([go, iso, ...started]);
    return { observers: [go, iso], victims: started };
  }

  async function restart(victim: Peer, observers: readonly [Peer, Peer]): Promise<void> {
    const [go, iso] = observers;
    const args = [...generation(2), '--id', victim.id];
    const marks = observers.map((observer) => observer.events.length);
    const again = await harness.startPeer({ kind: victim.kind, args, join: [go, iso] });
    expect(again.id).toBe(victim.id);
    expect(again.address).not.toBe(victim.address);
    for (const [index, observer] of observers.entries()) {
      await observer.waitFor(
        (event) => event.event === 'metadata' && event.id === again.id && event.metadata?.generation === 2,
        20_000,
        marks[index],
      );
      await observer.waitForMembers([again], 'alive', 20_000);
    }
    await again.waitForMembers([go, iso], 'alive', 20_000);
    for (const observer of observers) {
      expect((await observer.members()).find((member) => member.id === again.id)?.address).toBe(again.address);
    }

    for (const [from, to] of [
      [again, go],
      [again, iso],
      [go, again],
      [iso, again],
    ] as const) {
      const data = `${from.kind} to ${to.kind}`;
      for (const reliable of [false, true]) {
        const type = reliable ? 141 : 140;
        from.send({ cmd: 'send', to: to.id, type, data, reliable });
        await to.waitFor((event) => event.event === 'message' && event.type === type && event.data === data);
      }
      const answer = await from.call({ cmd: 'request', to: to.id, type: 130, data, timeoutMs: 2_000 });
      expect(answer).toMatchObject({ event: 'response', from: to.id, data });
    }
  }

  for (const kind of ['go', 'iso'] as const) {
    test(`${kind} is alive after a quick restart at a new address`, async () => {
      const { observers, victims } = await crew([kind]);
      const victim = victims[0] as Peer;
      victim.kill();
      await victim.exited;
      await restart(victim, observers);
    });
  }

  test('both kinds detect crashes and restarts of both kinds', {
    timeout: 120_000,
  }, async () => {
    const { observers, victims } = await crew(['go', 'iso']);
    const heard: string[] = [];
    for (const observer of observers)
      observer.onEvent(({ event, id, state }) => event === 'member' && heard.push(`${observer.kind} ${id} ${state}`));
    for (const victim of victims) victim.kill();
    await Promise.all(victims.map((victim) => victim.exited));
    const killedAt = performance.now();
    const told = async (observer: Peer, state: string | string[], deadlineMs: number) => {
      await observer.waitForMembers(victims, state, deadlineMs);
      console.log(`${observer.kind} sees both ${state} after ${Math.round(performance.now() - killedAt)} ms`);
    };
    await Promise.all(observers.map((observer) => told(observer, ['suspect', 'dead'], 10_000)));
    await Promise.all(observers.map((observer) => told(observer, 'dead', DEAD_DEADLINE_MS)));
    for (const observer of observers) {
      for (const victim of victims) {
        const dead = heard.indexOf(`${observer.kind} ${victim.id} dead`);
        const suspect = heard.indexOf(`${observer.kind} ${victim.id} suspect`);
        // We detect it sooner, so Go may learn of the death from a push/pull before it suspects the victim.
        const already = observer.kind === 'go' && suspect < 0 ? heard.indexOf(`iso ${victim.id} dead`) : suspect;
        expect(already, `${observer.kind} on ${victim.kind}: ${observer.statesOf(victim.id)}`).toBeGreaterThan(-1);
        expect(already).toBeLessThan(dead);
      }
      for (const survivor of observers) expect(observer.statesOf(survivor.id)).not.toContain('suspect');
    }
    for (const victim of victims) await restart(victim, observers);
  });
});
