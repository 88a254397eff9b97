/**
 * Runs in a tab of `chat/` with a connection of its own. It records what a channel delivers,
 * because the example merges that with the history, which would hide losses and duplicates.
 */

import { connect } from '../../../src/client/index.browser.js';
import { ban, chat, invite, type Line, type Overview, tenantOf } from './chat/messages.js';

const user = new URLSearchParams(location.search).get('user') ?? '';
const client = connect({ gateways: '/gossip', ticket: user });
const sent: string[] = [];
let timer: ReturnType<typeof setInterval> | undefined;
let seen = { texts: [] as string[], gaps: 0 };
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'allowed',
    ({ code }) => code,
  );

async function snapshotOf<T>(channel: string): Promise<T> {
  const subscription = await client.subscribe<unknown, T>(channel);
  const snapshot = await new Promise<T>((resolve) => subscription.on('snapshot', resolve));
  await subscription.unsubscribe();
  return snapshot;
}

const observer = {
  async watch(room: string) {
    const own: typeof seen = { texts: [], gaps: 0 };
    seen = own;
    const subscription = await client.subscribe(room);
    subscription.on(chat, ({ data }) => own.texts.push(data.text));
    subscription.on('gap', () => own.gaps++);
  },
  seen: () => seen,
  subscribe: (channel: string) => codeOf(client.subscribe(channel)),
  request: (name: 'invite' | 'ban', data: object) =>
    codeOf(client.request({ ban, invite }[name] as typeof ban, data as never)),
  roomIds: async () => (await snapshotOf<Overview>(tenantOf(user))).rooms.map(({ id }) => id),
  history: async (room: string) => (await snapshotOf<Line[]>(room)).map(({ text }) => text),
  /** Publishes with a false name and time. @returns the message as it is delivered, and as it is saved. */
  async forge(room: string) {
    const subscription = await client.subscribe(room);
    const delivered = new Promise((resolve) => subscription.on(chat, ({ data }) => resolve(data)));
    await client.publish(room, chat, { key: 'forged', text: 'forged', name: 'The boss', at: 1 });
    const copies = [await delivered, (await snapshotOf<Line[]>(room)).at(-1)];
    await subscription.unsubscribe();
    return copies;
  },
  /** Sends numbered messages through the example's own form. */
  startSending() {
    sent.length = 0;
    timer = setInterval(() => {
      const input = document.querySelector('[name=text]') as HTMLInputElement;
      input.value = `${user} ${sent.length}`;
      sent.push(input.value);
      input.form?.requestSubmit();
    }, 50);
  },
  stopSending() {
    clearInterval(timer);
    return sent;
  },
};

declare global {
  var chatObserver: typeof observer;
}
globalThis.chatObserver = observer;
