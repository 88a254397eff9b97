import { useChannel, useMessage, usePresence, useSnapshot } from 'isogossip/react';
import { memo, type SubmitEvent, useEffect, useState } from 'react';
import { chat, LINES_MAX, type Line, type Room, TEXT_MAX } from '../messages.js';
import { nameOf } from '../users.js';
import { client, me } from './session.js';

/** `note` is set until the user's own message has come back from the server. */
type Shown = Line & { note?: string };

const idOf = ({ user, key }: Line) => `${user} ${key}`;
/** Appends lines. One that is already there keeps its place. */
const merge = (lines: Shown[], more: Shown[]) =>
  [...new Map([...lines, ...more].map((line) => [idOf(line), line])).values()].slice(-LINES_MAX);

export function RoomView({ room }: { room: Room }) {
  const { status, error, gaps, retry } = useChannel(room.id);
  const [lines, setLines] = useState<Shown[]>([]);
  const show = (line: Shown) => setLines((old) => merge(old, [line]));

  // The history replaces everything but the user's messages that are not saved yet.
  useSnapshot<Line[]>(room.id, (saved) =>
    setLines((old) =>
      merge(
        saved,
        old.filter((line) => line.note && !saved.some(({ key }) => key === line.key)),
      ),
    ),
  );
  useMessage(room.id, chat, ({ data, from }) => show({ ...data, user: from.user ?? '' }));

  const send = (text: string) => {
    const said = { key: crypto.randomUUID(), text };
    show({ ...said, user: me, note: 'sending' });
    // Unlike a subscription's `publish`, this also reaches the sender.
    client
      .publish(room.id, chat, said)
      .catch(({ message }) => show({ ...said, user: me, note: `not confirmed: ${message}` }));
  };

  return (
    <main>
      <header>
        <h2>{room.name}</h2>
        <small>{room.owner ? `Private: ${room.members.map(nameOf).join(', ')}` : 'Open to your whole team'}</small>
        {gaps > 0 && <small>History reloaded after an interruption</small>}
      </header>
      <div role="log">
        <ol>
          {lines.map((line) => (
            <LineView key={idOf(line)} line={line} />
          ))}
        </ol>
      </div>
      {error && (
        <p role="alert">
          {error.message}{' '}
          {status === 'closed' && (
            <button type="button" onClick={retry}>
              Try again
            </button>
          )}
        </p>
      )}
      <Composer room={room} send={send} />
    </main>
  );
}

const TIME = new Intl.DateTimeFormat(undefined, { timeStyle: 'short' });

const LineView = memo(({ line }: { line: Shown }) => (
  <li className={line.note && 'unconfirmed'}>
    <div>
      <b>{line.name ?? nameOf(line.user)}</b> <small>{line.note ?? TIME.format(line.at)}</small>
      <p dir="auto">{line.text}</p>
    </div>
  </li>
));

function Composer({ room, send }: { room: Room; send(text: string): void }) {
  const [typedAt, setTypedAt] = useState(0);
  useEffect(() => {
    if (typedAt === 0) return;
    const timer = setTimeout(() => setTypedAt(0), 3000);
    return () => clearTimeout(timer);
  }, [typedAt]);
  const typing = [...usePresence(room.id, typedAt > 0 ? 'typing' : 'reading')]
    .filter(([user, tabs]) => user !== me && tabs.includes('typing'))
    .map(([user]) => nameOf(user));

  const submit = (event: SubmitEvent<HTMLFormElement>) => {
    event.preventDefault();
    const text = String(new FormData(event.currentTarget).get('text')).trim();
    if (text) send(text);
    event.currentTarget.reset();
    setTypedAt(0);
  };

  return (
    <form onSubmit={submit}>
      <small>{typing.length > 0 && `${typing.join(' and ')} ${typing.length > 1 ? 'are' : 'is'} typing…`}</small>
      <input
        name="text"
        aria-label="Message"
        placeholder={`Message ${room.name}`}
        autoComplete="off"
        maxLength={TEXT_MAX}
        onInput={() => setTypedAt(Date.now())}
      />
      <button type="submit">Send</button>
    </form>
  );
}
