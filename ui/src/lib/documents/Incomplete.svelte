<!-- @component Warns if the pages of a query may lack a match. -->
<script lang="ts">
  import type { Schemas } from '$lib/api/routes';
  import Notice from '$lib/components/Notice.svelte';
  import { counted, sumOf } from '$lib/text/units';

  let { pages, isPast }: { pages: Schemas['QueryResult'][]; isPast: boolean } = $props();
  // Each page of a query that counts its matches has examined all documents.
  const unknown = $derived(
    typeof pages[0]?.total === 'number' ? pages[0].unknown : sumOf(pages, (page) => page.unknown),
  );
</script>

{#if pages.some(({ complete }) => !complete)}
  <Notice tone="warn" role="status">
    <strong>Matches may be missing.</strong>
    {#if unknown}
      The content of {counted(unknown, 'document')}
      {isPast ? "at that time wasn't kept, or can't be decoded." : "can't be decoded."}
    {:else}
      Documents that were deleted since that time are no longer known.
    {/if}
  </Notice>
{/if}
