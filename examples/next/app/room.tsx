'use client';
import { GossipProvider, useChannel, useStatus } from 'isogossip/react';
import { type ReactElement, useEffect, useState } from 'react';
import { ROOM } from '@/messages';
import { client } from '@/realtime';
import { Chat } from './chat';
import { List } from './list';

export function Room(): ReactElement {
  return (
    <GossipProvider client={client}>
      <main className="room">
        <header>
          <h1>Team room</h1>
          <Status />
          <LogOut />
        </header>
        <Chat />
        <List />
      </main>
    </GossipProvider>
  );
}

function Status(): ReactElement {
  const { status, error } = useStatus();
  const { receiving } = useChannel(ROOM);
  if (status === 'refused' && !error?.temporary) return <a href="/login">Please log in again</a>;
  return <p role="status">{receiving ? 'Connected' : 'Connecting…'}</p>;
}

/** The gateway gets the cookie only when a tab connects, so all tabs of this browser leave the page. */
function LogOut(): ReactElement {
  const [hasFailed, setFailed] = useState(false);
  useEffect(() => {
    const tabs = new BroadcastChannel('logout');
    tabs.onmessage = () => location.replace('/login');
    return () => tabs.close();
  }, []);
  async function logOut(): Promise<void> {
    const response = await fetch('/session', { method: 'DELETE' }).catch(() => undefined);
    if (response?.ok) new BroadcastChannel('logout').postMessage(null);
    else setFailed(true);
  }
  return (
    <button type="button" onClick={logOut}>
      {hasFailed ? 'Still logged in. Retry' : 'Log out'}
    </button>
  );
}
