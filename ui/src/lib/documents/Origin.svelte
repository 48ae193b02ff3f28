<!-- @component Which device sent a change to the gateway, and when. -->
<script lang="ts">
  import Name from '#lib/components/Name.svelte';
  import Time from '#lib/components/Time.svelte';
  import { shortId } from '#lib/text/names.ts';

  let {
    origin,
  }: { origin?: { actor_id: string; received_from?: string | null; observed_at?: number | null } | null } =
    $props();
</script>

{#if origin}
  <span title="Automerge actor {origin.actor_id}">
    <Name text={(origin.received_from ?? origin.actor_id).replace(/^[0-9a-f]{32,}$/, shortId)} />
  </span>
  · <Time at={origin.observed_at} only="age" absent="time unknown" />
{/if}
