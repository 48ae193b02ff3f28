<script lang="ts">
  import Copy from '#lib/components/Copy.svelte';
  import { shortId } from '#lib/text/names.ts';

  let { value }: { value: string } = $props();
</script>

<span>
  <code title={value}>{shortId(value)}</code>
  <Copy text={value} label="Copy {shortId(value)}" icon />
</span>

<style>
  span {
    white-space: nowrap;
  }
</style>
