<!-- @component Starts an action. If unavailable, it stays focusable and shows the reason when pressed. -->
<script lang="ts">
  import { onMount, untrack } from 'svelte';
  import { type Act, acts } from '#lib/forms/acts.svelte.ts';

  let {
    act,
    primary = false,
    inRow = false,
    key,
  }: { act: Act; primary?: boolean; inRow?: boolean; key?: string } = $props();
  let busy = $state(false);
  const obstacle = $derived(acts.obstacle(act));

  // Keep a copy that outlives this button, whose row may disappear while the action's dialog is open.
  let latest = $state.raw(untrack(() => act));
  $effect(() => {
    latest = act;
  });
  const current = () => latest;

  onMount(() => {
    if (!inRow) acts.offered.add(current);
    return () => acts.offered.delete(current);
  });

  async function begin() {
    if (busy) return;
    busy = !act.dialog;
    await acts.begin(current);
    busy = false;
  }
</script>

<button
  type="button"
  class={{ primary, plain: inRow, danger: act.danger }}
  aria-disabled={busy || !!obstacle}
  aria-keyshortcuts={key}
  title={obstacle}
  onclick={begin}
>
  {act.label}{#if key}<kbd class="wide-only" aria-hidden="true">{key}</kbd>{/if}
</button>
