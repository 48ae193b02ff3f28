<!-- @component Shows and chooses whose time a page goes by. It is hidden if that makes no difference. -->
<script lang="ts">
  import Filter from '#lib/components/Filter.svelte';
  import { clockParam } from '#lib/documents/clock.ts';

  let { isRelevant }: { isRelevant: boolean } = $props();
</script>

{#if isRelevant || clockParam()}
  <Filter
    name="clock"
    label="Go by"
    choices={[
      ['', "the device's time"],
      ['gateway', "the gateway's time"],
    ]}
  />
{/if}
