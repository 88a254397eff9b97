import { GossipProvider, useChannel, useMessage, useSnapshot, useStatus } from 'isogossip/react';
import { StrictMode, type SubmitEvent, useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { changed, createRoom, NAME_MAX, type Overview, tenantOf } from '../messages.js';
import { People } from './people.js';
import { RoomView } from './room.js';
import { client, me } from './session.js';

const tenant = tenantOf(me);

/** Loads a snapshot when it mounts, and after each gap. */
function OverviewLoader({ onLoad }: { onLoad(overview: Overview): void }) {
  useSnapshot(tenant, onLoad);
  return null;
}

function Workspace() {
  const [{ rooms, people }, setOverview] = useState<Overview>({ rooms: [], people: [] });
  const [version, setVersion] = useState(0);
  const [selected, setSelected] = useState<string>();
  const [problem, setProblem] = useState<Error>();
  useMessage(tenant, changed, () => setVersion((last) => last + 1));
  const error = useChannel(tenant).error ?? problem;
  const room = rooms.find(({ id }) => id === selected) ?? rooms[0];

  const report = (request: Promise<unknown>) => request.then(() => setProblem(undefined), setProblem);
  const create = (event: SubmitEvent<HTMLFormElement>) => {
    event.preventDefault();
    const name = String(new FormData(event.currentTarget).get('name')).trim();
    if (name) report(client.request(createRoom, { name }).then(setSelected));
    event.currentTarget.reset();
  };

  return (
    <div>
      <OverviewLoader key={version} onLoad={setOverview} />
      <nav aria-label="Rooms">
        <h1>{tenant}</h1>
        <h2>Rooms</h2>
        {rooms.map(({ id, name, owner }) => (
          <button key={id} type="button" aria-current={id === room?.id} onClick={() => setSelected(id)}>
            <bdi>{name}</bdi> {owner && <small>private</small>}
          </button>
        ))}
        <form onSubmit={create}>
          <input name="name" aria-label="New private room" placeholder="+ New private room" maxLength={NAME_MAX} />
        </form>
        {error && <p role="alert">{error.message}</p>}
      </nav>
      {room && <RoomView key={room.id} room={room} />}
      {room && <People room={room} people={people} report={report} />}
    </div>
  );
}

function App() {
  const { status, error } = useStatus();
  const [refusal, setRefusal] = useState<string>();
  // A refused client keeps trying, so the reason stays until it is admitted.
  if (status === 'refused' && refusal !== error?.message) setRefusal(error?.message);
  if (status === 'connected' && refusal) setRefusal(undefined);
  const isRefused = refusal !== undefined;
  // A ban first ends the connection. The next attempt gets the reason from `authorize`.
  useEffect(() => {
    if (isRefused) client.whenReady().catch(() => {});
  }, [isRefused]);
  if (!isRefused) return <Workspace />;
  return (
    <main>
      <h1>No access</h1>
      <p role="alert">{refusal.replace(/^gateway \S+ /, '')}</p>
    </main>
  );
}

createRoot(document.getElementById('root') as HTMLElement).render(
  <StrictMode>
    <GossipProvider client={client}>
      <App />
    </GossipProvider>
  </StrictMode>,
);
