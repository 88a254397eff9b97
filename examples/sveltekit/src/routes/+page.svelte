<script lang="ts">
  import Board from '../lib/Board.svelte';
  import { Room } from '../lib/messages.ts';
  import type { PageProps } from './$types';

  const { data, form }: PageProps = $props();
  let room: Room = $state('plans');
</script>

<main>
  <h1>Board</h1>
  {#if data.user}
    <label>
      Room
      <select bind:value={room}>
        {#each Room.options as name (name)}<option>{name}</option>{/each}
      </select>
    </label>
    {#key room}<Board {room} />{/key}
  {:else}
    <form method="POST">
      <label>Name <input name="name" required /></label>
      <button>Log in</button>
    </form>
    <p>Any name works, and "guest" can only read.</p>
    <p role="alert">{form?.problem}</p>
  {/if}
</main>

<style>
  main {
    max-width: 40rem;
    margin: 2rem auto;
    padding: 0 1rem;
    font: 1rem/1.5 system-ui, sans-serif;
  }
  main :global(:is(input, select, button)) {
    padding: 0.3rem 0.6rem;
    font: inherit;
  }
</style>
