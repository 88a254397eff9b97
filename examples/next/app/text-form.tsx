/** A field that keeps its text until the server has confirmed it. */
import { RequestError } from 'isogossip/client';
import { type ReactElement, type SyntheticEvent, useState } from 'react';
import { TEXT_MAX } from '@/messages';

interface Props {
  label: string;
  button: string;
  send(text: string): Promise<void>;
  onTyping?(typing: boolean): void;
}

/** An error's own message is for developers, so it goes to the console. */
export function explain(error: unknown): string {
  console.warn(error);
  if (error instanceof RequestError && error.code === 'full') return 'The list is full. Remove an item first.';
  return 'The server has not confirmed that. Please try again.';
}

export function TextForm({ label, button, send, onTyping }: Props): ReactElement {
  const [text, setText] = useState('');
  const [isSending, setSending] = useState(false);
  const [problem, setProblem] = useState('');

  function change(value: string): void {
    setText(value);
    onTyping?.(value !== '');
  }
  async function submit(event: SyntheticEvent): Promise<void> {
    event.preventDefault();
    setProblem('');
    setSending(true);
    await send(text).then(
      () => change(''),
      (error) => setProblem(explain(error)),
    );
    setSending(false);
  }
  return (
    <form onSubmit={submit}>
      <input
        aria-label={label}
        placeholder={label}
        maxLength={TEXT_MAX}
        readOnly={isSending}
        value={text}
        onChange={(event) => change(event.target.value)}
      />
      <button type="submit" disabled={isSending || !text.trim()}>
        {button}
      </button>
      <p role="alert">{problem}</p>
    </form>
  );
}
