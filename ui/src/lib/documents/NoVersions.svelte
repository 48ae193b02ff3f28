<!-- @component Explains how to keep versions, if no policy keeps those of a collection, or of any collection. -->
<script lang="ts">
  import type { InFormation } from '$lib/api/routes';
  import Notice from '$lib/components/Notice.svelte';
  import { formationPage } from '$lib/formations/acts';
  import { readKeptMs } from '$lib/formations/policies';
  import { withMarks } from '$lib/text/names';

  let { formation, collection }: { formation: InFormation; collection?: string } = $props();
</script>

{#if readKeptMs(formation, collection) === 0}
  <Notice tone="off">
    No policy keeps earlier versions{collection ? ` of ${withMarks(collection)}` : ''}, so only the latest is
    known. Set
    <em>Keep versions for</em>
    in a
    <a href="{formationPage(formation)}/policies">collection policy</a>
    to keep them from now on.
  </Notice>
{/if}
