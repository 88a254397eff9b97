<script lang="ts">
  import { connect } from 'isogossip/client';
  import { onMount } from 'svelte';
  import { addNote, deleteNote, Note, type Room } from './messages.ts';

  const { room }: { room: Room } = $props();
  let notes: [string, Note][] = $state([]);
  let online: string[] = $state([]);
  let text = $state('');
  let problem = $state('');

  const client = connect('/gossip'); // connects at its first call, so not during server rendering
  onMount(() => {
    follow().catch(show);
    return () => client.close(); // also runs at each edit
  });

  async function follow(): Promise<void> {
    const channel = await client.subscribe(room, { presence: {}, timeoutMs: Infinity });
    channel.on('state', (all) => (notes = [...all.keys()].sort().map((key) => [key, Note.parse(all.get(key))])));
    channel.on('presence', () => (online = [...channel.users().keys()].sort()));
    channel.on('closed', show);
  }

  function show(error?: Error): void {
    problem = error?.message ?? '';
  }

  function add(event: SubmitEvent): void {
    event.preventDefault();
    const note = { room, text };
    text = problem = '';
    client.request(addNote, note).catch((error) => {
      text ||= note.text;
      show(error);
    });
  }
</script>

<p role="status">{online.length > 0 ? `Online: ${online.join(', ')}` : 'Connecting…'}</p>
<form onsubmit={add}>
  <label>Note <input bind:value={text} required maxlength="500" /></label>
  <button>Add</button>
</form>
<p role="alert">{problem}</p>
<ul>
  {#each notes as [key, note] (key)}
    <li>
      <span><b>{note.author}:</b> {note.text}</span>
      <button onclick={() => client.request(deleteNote, { room, key }).then(() => show(), show)}>Delete</button>
    </li>
  {/each}
</ul>

<style>
  ul {
    padding: 0;
  }
  li {
    display: flex;
    gap: 1rem;
    align-items: center;
    justify-content: space-between;
    padding: 0.5rem 0;
    border-top: 1px solid #8886;
  }
  span {
    overflow-wrap: anywhere;
  }
</style>
