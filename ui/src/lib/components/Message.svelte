<!-- @component A message from the gateway, in which backticks mark commands. -->
<script lang="ts">
  import { asSentence, withMarks } from '#lib/text/names.ts';

  let { text }: { text: string } = $props();
</script>

{#each withMarks(asSentence(text)).split('`') as part, index (index)}
  {#if index % 2}<code>{part}</code>{:else}{part}{/if}
{/each}
