<!-- @component Downloads a response that needs a quorum. A browser doesn't say why a download fails, so this does. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { acts } from '#lib/forms/acts.svelte.ts';
  import { requestUrl } from '#lib/root.ts';

  let { path, children }: { path: string; children: Snippet } = $props();
  const message = $derived(connection.outage && `Exports are disabled until ${connection.outage}.`);
</script>

{#if message}
  <button aria-disabled="true" title={message} onclick={() => (acts.toast = { message })}>
    {@render children()}
  </button>
{:else}
  <a class="button" href={requestUrl(path)} download>{@render children()}</a>
{/if}
