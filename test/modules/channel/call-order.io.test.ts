/** A hub writes its packet at once. That must not separate it from the other calls of the same turn. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createCluster, defineMessage, defineRequest } from '../../../src/index.node.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { type SendOptions, TAKEN } from '../../../src/transport/transport.js';

const CALLS = ['publish', 'send', 'broadcast', 'request'] as const;
type Call = (typeof CALLS)[number];
const WAIT = { timeout: 10_000, interval: 5 };
const note = defineMessage<string>('note');
const question = defineRequest<string, void>('question');

function ordersOf(calls: readonly Call[]): Call[][] {
  if (calls.length === 0) return [[]];
  return calls.flatMap((first) => ordersOf(calls.filter((call) => call !== first)).map((rest) => [first, ...rest]));
}

/** @returns a function that makes calls in one turn, after a pause, and returns the sender's frames. */
async function pair() {
  const transport = socketTransport({ bind: '127.0.0.1:0' });
  const frames: { calls: Call[]; isWritten: boolean }[] = [];
  const { send } = transport;
  transport.send = (address: string, frame: Uint8Array, options: SendOptions) => {
    const sent = send(address, frame, options);
    const calls = CALLS.filter((call) => Buffer.from(frame).includes(`<${call}>`));
    if (calls.length > 0) frames.push({ calls, isWritten: sent === TAKEN });
    return sent;
  };
  const a = await createCluster({ transport });
  const b = await createCluster({ transport: socketTransport({ bind: '127.0.0.1:0' }) });
  onTestFinished(async () => void (await Promise.all([a.close(), b.close()])));
  await a.join(b.address);
  const channels = createChannels(a);
  const arrived: string[] = [];
  const onArrival = ({ data }: { data: string }) => void arrived.push(data);
  b.on(note, onArrival);
  b.handle(question, onArrival);
  (await createChannels(b).subscribe('room')).on(note, onArrival);
  const make = {
    publish: () => channels.publish('room', note, '<publish>'),
    send: () => a.send(b.id, note, '<send>'),
    broadcast: () => a.broadcast(note, '<broadcast>'),
    request: () => a.request(b.id, question, '<request>'),
  };
  const turn = async (calls: readonly Call[]) => {
    await sleep(15);
    frames.length = arrived.length = 0;
    await Promise.all(calls.map((call) => make[call]()));
    await vi.waitFor(() => expect([...arrived].sort()).toEqual(calls.map((call) => `<${call}>`).sort()), WAIT);
    return [...frames];
  };
  // Messages take the stream until a pause lets its last ack return.
  await vi.waitFor(
    async () => expect(await turn(['publish'])).toEqual([{ calls: ['publish'], isWritten: true }]),
    WAIT,
  );
  return turn;
}

// Windows has no descriptors to write to.
test.skipIf(process.platform === 'win32')('a publish never leaves ahead of calls in its turn', async () => {
  const turn = await pair();
  const others = CALLS.slice(1);
  for (const order of [...ordersOf(CALLS), ...others.flatMap((call) => ordersOf(['publish', call]))]) {
    const frames = await turn(order);
    const at = frames.findIndex(({ calls }) => calls.includes('publish'));
    // A frame that is not written at once shares one write with the frames that follow it.
    if (!frames[at]?.isWritten) continue;
    const gone = new Set(frames.slice(0, at + 1).flatMap(({ calls }) => calls));
    expect(gone, order.join()).toEqual(new Set(order));
  }
  await vi.waitFor(async () => expect(await turn(['publish'])).toMatchObject([{ isWritten: true }]), WAIT);
});
