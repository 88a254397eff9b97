/** The state of the demo, and changes of the membership, in plain words. */
import type { ClusterEvent } from 'isogossip';
import type { Welcome } from './control.js';
import type { Person, State } from './people.js';

const LIST = new Intl.ListFormat('en-GB');

/** A line of the log: its sign and its words. */
export type Line = readonly [sign: State | 'note', text: string];

/**
 * Tells what happened.
 *
 * @param before - the one it happened to as it was last shown; absent for a newcomer
 * @param wasAway - this tab has lost its gateway since the last `resumed` event
 */
export function wordsFor(
  event: ClusterEvent,
  now: Person,
  before: Person | undefined,
  nameOf: (id: string) => string,
  wasAway: boolean,
): Line[] {
  const { name, kind, via, mine } = now;
  const whose = mine ? 'Your' : `${name}'s`;
  const lines: Line[] = [];
  switch (event.type) {
    case 'joined':
      if (event.previous === 'unknown')
        lines.push(['alive', via ? `${name} joined via ${nameOf(via)}` : `${name} joined as a ${kind}`]);
      else lines.push(['alive', `${name} is back (was ${event.previous})`]);
      break;
    case 'state':
      // A member that has left ends as dead, which is no news.
      if (event.previous === 'leaving' || event.previous === 'unknown') break;
      // That we are back is told as `resumed`.
      if (!mine || now.state !== 'alive') lines.push(stateLine(now, event.previous, nameOf));
      break;
    case 'left':
      lines.push(['leaving', `${name} left gracefully`]);
      break;
    case 'removed':
      if (kind !== 'tab' && event.previous !== 'leaving')
        lines.push(['note', `${name} was removed from the member list`]);
      break;
    case 'resumed':
      // A second event for one outage only corrects `missedMs`: the former gateway did not pass on its messages.
      if (wasAway)
        lines.push([
          'alive',
          `You reconnected after ${(event.awayMs / 1000).toFixed(1)} s via ${via ? nameOf(via) : 'a gateway'}`,
        ]);
      if (event.missedMs > 0) lines.push(['note', 'Messages sent to you during the outage may be lost']);
      break;
    case 'metadata':
      if (!before) break;
      if (before.name !== name) lines.push(['note', `${before.name} is now called ${name}`]);
      if (before.mood !== now.mood) lines.push(['note', `${whose} mood is now ${now.mood}`]);
      if (before.colour !== now.colour) lines.push(['note', `${whose} colour is now ${now.colour}`]);
  }
  if (!mine && before?.via && via && before.via !== via) {
    lines.push(['note', `${name} moved from gateway ${nameOf(before.via)} to ${nameOf(via)}`]);
  }
  return lines;
}

function stateLine({ name, kind, via, state, mine }: Person, previous: string, nameOf: (id: string) => string): Line {
  switch (state) {
    case 'suspect':
      if (mine) return [state, `Connection to ${via ? nameOf(via) : 'the gateway'} lost; looking for another gateway`];
      if (kind === 'tab') return [state, `${name} is suspect: its gateway or its connection is gone`];
      return [state, `${name} is suspect: no response to direct or indirect probes`];
    case 'dead':
      return [
        state,
        kind === 'tab'
          ? `${name} is dead: it did not reconnect in time`
          : `${name} is dead: it did not respond in time`,
      ];
    default:
      return [state, `${name} is ${state} again (was ${previous})`];
  }
}

/**
 * Tells why the tab has no gateway or the cluster no leader, and what to do. Empty if there is nothing to do.
 *
 * @param running - the servers whose process runs; absent when the demo has ended
 */
export function adviceFor(
  servers: Welcome['members'],
  running: readonly string[] | undefined,
  hasLeader: boolean,
): string {
  if (!running) return 'All servers have exited. Run npm start again, and open the URL that it prints.';
  const stopped = servers.filter(({ name }) => !running.includes(name));
  const restart = `Restart ${LIST.format(stopped.map(({ name }) => name))}.`;
  if (servers.every((server) => !server.gateway || stopped.includes(server)))
    return `No gateway is running. ${restart}`;
  if (hasLeader || stopped.length === 0) return '';
  if (running.length < 2) return `Nobody leads: an election needs two of the three servers. ${restart}`;
  return `Nobody leads yet. If two servers were down at once, their votes are lost, and all three must run. ${restart}`;
}
