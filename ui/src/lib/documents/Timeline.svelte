<script lang="ts">
  import { setParams } from '#lib/address.ts';
  import State from '#lib/components/State.svelte';
  import { clockTime } from '#lib/text/time.ts';
  import { amount } from '#lib/text/units.ts';

  let { first, changes, asOf, at }: { first: number; changes: number; asOf?: number; at?: number | null } =
    $props();
  let dragged = $state<number>();
  const position = $derived(dragged ?? asOf ?? changes);

  async function settle() {
    await setParams({ change: position < changes ? position : '' });
    dragged = undefined;
  }
</script>

<div class="row">
  <input
    class="grow"
    type="range"
    aria-label="Timeline"
    min={first}
    max={changes}
    value={position}
    oninput={({ currentTarget }) => (dragged = currentTarget.valueAsNumber)}
    onchange={settle}
  />
  <small>
    {#if dragged ?? asOf}
      change {amount(position)} of {amount(changes)}{at && !dragged ? `, ${clockTime(at)}` : ''}
    {:else}
      <State tone="well" text="live" />
    {/if}
  </small>
  <button disabled={!asOf} onclick={() => setParams({ change: '' })}>Now</button>
</div>

<style>
  input {
    flex: 100 1 220px;
    padding: 0;
    border: 0;
  }
  small {
    flex: 1 1 184px;
    font-variant-numeric: tabular-nums;
  }
</style>
