/** Who is online, and the messages since this tab was opened. */
import { useChannel, useMessage, usePresence } from 'isogossip/react';
import { type ReactElement, useState } from 'react';
import { chat, type Line, type Presence, ROOM } from '@/messages';
import { client } from '@/realtime';
import { TextForm } from './text-form';

const LINES_MAX = 200;

export function Chat(): ReactElement {
  const [lines, setLines] = useState<(Line & { key: number })[]>([]);
  const [typing, setTyping] = useState(false);
  const { gaps } = useChannel(ROOM);
  const users = usePresence<Presence>(ROOM, { typing });
  useMessage(ROOM, chat, ({ data }) =>
    setLines((all) => [...all, { ...data, key: (all.at(-1)?.key ?? 0) + 1 }].slice(-LINES_MAX)),
  );
  const names = [...users.values()].map(
    (tabs) => `${tabs[0]?.name}${tabs.some((tab) => tab.typing) ? ' (typing)' : ''}`,
  );
  return (
    <section>
      <h2>Chat</h2>
      <p>Online: {names.sort().join(', ')}</p>
      <div role="log">
        <ol>
          {lines.map(({ key, name, text, at }) => (
            <li key={key}>
              <span>
                <b>{name}:</b> {text}
              </span>
              {at && (
                <time dateTime={new Date(at).toISOString()}>
                  {new Date(at).toLocaleTimeString([], { timeStyle: 'short' })}
                </time>
              )}
            </li>
          ))}
        </ol>
      </div>
      {gaps > 0 && <p>Some messages may be missing.</p>}
      {/* Unlike the hook's `publish`, this also delivers the stamped message to the sender. */}
      <TextForm
        label="Message"
        button="Send"
        onTyping={setTyping}
        send={(text) => client.publish(ROOM, chat, { text })}
      />
    </section>
  );
}
