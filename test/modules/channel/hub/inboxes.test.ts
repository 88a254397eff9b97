/** The inboxes of users beside a hub of version 0.2.0, which must never learn of one. */
import { expect, test, vi } from 'vitest';
import { FrameCodec, LAYOUTS } from '../../../../src/modules/channel/hub/frames.js';
import { INBOX } from '../../../../src/subscriptions/port.js';
import { World } from './world.js';

const { inboxes: _, direct: __, context: _context, plain: _plain, ...LAYOUTS_0_2 } = LAYOUTS;
const channel = `${INBOX}lovelace`;

test.each([
  ['a running hub replays it', true, ['message']],
  ['a hub that starts later reports a gap', false, ['gap']],
])('when its sender has left, %s', (_name, isRunning, expected) => {
  const world = new World(1);
  const sender = world.start();
  const early = isRunning ? world.start() : undefined;
  const old = world.start();
  Object.assign(old.hub.mesh, { codec: new FrameCodec(LAYOUTS_0_2) });
  const frames = vi.spyOn(old.hub, 'receive');
  world.advance(10_000);
  const position = sender.hub.position();
  sender.publish(channel);
  sender.leave();
  world.advance(3000);
  const next = early ?? world.start();
  world.advance(3000);
  const seen: string[] = [];
  const [message, gap] = [() => seen.push('message'), () => seen.push('gap')];
  const unused = { ready() {}, presence() {}, ended() {} };
  next.hub.attach(
    { channel, sender: 'b', user: 'b', reads: true, watches: false, message, gap, ...unused },
    { position },
  );
  world.advance(1000);
  expect(seen).toEqual(expected);
  expect(Buffer.concat(frames.mock.calls.map(([, frame]) => frame)).includes('lovelace')).toBe(false);
});
