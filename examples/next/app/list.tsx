/** The durable list. The page follows it as shared state, and changes it with requests. */
import { useSharedState } from 'isogossip/react';
import { type ReactElement, useRef, useState } from 'react';
import { addItem, type Item, ROOM, removeItem } from '@/messages';
import { client } from '@/realtime';
import { explain, TextForm } from './text-form';

export function List(): ReactElement {
  const items = useSharedState<Item>(ROOM);
  const [problem, setProblem] = useState('');
  const unconfirmed = useRef<{ key: string; text: string }>(undefined);

  // A request that failed may still have run, so its retry keeps the key.
  async function add(text: string): Promise<void> {
    if (unconfirmed.current?.text !== text) unconfirmed.current = { key: crypto.randomUUID(), text };
    await client.request(addItem, unconfirmed.current);
    unconfirmed.current = undefined;
  }
  function remove(key: string): void {
    setProblem('');
    client.request(removeItem, { key }).catch((error) => setProblem(explain(error)));
  }
  const sorted = [...(items ?? [])].sort(([, a], [, b]) => a.at - b.at);
  return (
    <section>
      <h2>To do</h2>
      {!items?.size && <p>{items ? 'Nothing yet.' : 'Loading…'}</p>}
      <ul>
        {sorted.map(([key, { name, text }]) => (
          <li key={key}>
            <span>
              <b>{name}:</b> {text}
            </span>
            <button type="button" aria-label={`Remove ${text}`} onClick={() => remove(key)}>
              Remove
            </button>
          </li>
        ))}
      </ul>
      <p role="alert">{problem}</p>
      <TextForm label="New item" button="Add" send={add} />
    </section>
  );
}
