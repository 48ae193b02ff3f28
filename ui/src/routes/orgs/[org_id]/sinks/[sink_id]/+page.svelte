<script lang="ts">
  import { goto } from '$app/navigation';
  import { page } from '$app/state';
  import { param, to } from '#lib/address.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import RecentEvents from '#lib/sinks/RecentEvents.svelte';

  /** Earlier releases showed the dead letters here, and links with their filters may have been saved. */
  const LETTER_FILTERS = ['answer', 'document_id', 'from'];

  let { params } = $props();
  const showsLetters = $derived(!session.may('document:read', params) || LETTER_FILTERS.some(param));

  $effect(() => {
    if (!showsLetters) return;
    const letters = to`/orgs/${params.org_id}/sinks/${params.sink_id}/dead-letters`;
    void goto(letters + page.url.search, { replace: true });
  });
</script>

{#if !showsLetters}<RecentEvents org_id={params.org_id} sink_id={params.sink_id} />{/if}
