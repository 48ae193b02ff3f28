<!-- @component Shows a query's warnings, and warns if its pages may lack a match. -->
<script lang="ts">
  import type { InFormation, Schemas } from '#lib/api/routes.ts';
  import Notice from '#lib/components/Notice.svelte';
  import KeepVersionsHint from '#lib/documents/KeepVersionsHint.svelte';
  import { queryWarnings } from '#lib/documents/warnings.ts';
  import { asSentence, withMarks } from '#lib/text/names.ts';
  import { counted, sumOf } from '#lib/text/units.ts';

  interface Props {
    formation: InFormation;
    pages: Schemas['QueryResult'][];
    isPast: boolean;
    /** A parameter that the page sets on its own, so that warnings about it would only confuse. */
    ignoredParameter?: string;
  }
  let { formation, pages, isPast, ignoredParameter }: Props = $props();
  // Each page of a query that counts its matches has examined all documents.
  const unknown = $derived(
    typeof pages[0]?.total === 'number' ? pages[0].unknown : sumOf(pages, (page) => page.unknown),
  );
</script>

{#each queryWarnings(pages, ignoredParameter) as warning (warning)}
  <Notice tone="warn" role="status">{withMarks(asSentence(warning)).replaceAll('`', '')}</Notice>
{/each}
{#if pages.some(({ complete }) => !complete)}
  <Notice tone="warn" role="status">
    <strong>Matches may be missing.</strong>
    {#if unknown}
      The content of {counted(unknown, 'document')}
      {isPast ? "at that time wasn't kept, or can't be decoded." : "can't be decoded."}
      {#if isPast}<KeepVersionsHint {formation} />{/if}
    {:else}
      Documents that were deleted since that time are no longer known.
    {/if}
  </Notice>
{/if}
