<!-- @component Downloads of all known versions of a document. With positions, those are a unit's track. -->
<script lang="ts">
  import { urlOf } from '#lib/api/routes.ts';
  import Export from '#lib/components/Export.svelte';
  import type { DocumentRef } from '#lib/documents/acts.ts';
  import { clockParam } from '#lib/documents/clock.ts';

  const ROUTE = '/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions/export';

  let { document, label, hasPositions }: { document: DocumentRef; label: string; hasPositions: boolean } =
    $props();
  const formats = $derived(hasPositions ? ['CSV', 'GeoJSON'] : ['CSV']);
</script>

{#each formats as format (format)}
  <Export path={urlOf(ROUTE, document, { format: format.toLowerCase(), clock: clockParam() })}>
    {label}
    {format}
  </Export>
{/each}
