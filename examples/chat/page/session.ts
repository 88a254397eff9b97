/** The user of this tab, and its connection. */
import { connect } from 'isogossip/client';
import { useChannel } from 'isogossip/react';
import { useEffect, useState } from 'react';

/** STAND-IN for your login. With a session cookie, the client needs no ticket. */
export const me = new URLSearchParams(location.search).get('user') ?? '';
export const client = connect({ gateways: '/gossip', ticket: me });

/**
 * Loads data that a channel's messages change: once the channel is subscribed, so that nothing falls
 * in between, and again after each gap. A failed `load` is repeated.
 * @param version - loads again when it changes.
 * @returns the error of the last attempt.
 */
export function useLoad(channel: string, load: (signal: AbortSignal) => Promise<void>, version = 0): Error | undefined {
  const { status, gaps } = useChannel(channel);
  const [error, setError] = useState<Error>();
  // biome-ignore lint/correctness/useExhaustiveDependencies: a new `version` must run the effect.
  useEffect(() => {
    if (status !== 'subscribed') return;
    const stop = new AbortController();
    const attempt = async () => {
      try {
        await load(stop.signal);
        setError(undefined);
      } catch (failure) {
        if (stop.signal.aborted) return;
        setError(failure as Error);
        timer = setTimeout(attempt, 2000);
      }
    };
    // A crash causes a gap in every browser at once.
    let timer = setTimeout(attempt, gaps > 0 ? Math.random() * 500 : 0);
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [status, gaps, load, version]);
  return error;
}
