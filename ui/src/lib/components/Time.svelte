<!-- @component A time with its age. Copying it alone gives ISO 8601 in UTC. -->
<script lang="ts">
  import { connection } from '#lib/api/connection.svelte.ts';
  import { clockTime, isoTime, relativeTime, toTimeInput, zoneName } from '#lib/text/time.ts';

  let {
    at,
    only,
    absent = 'never',
  }: { at?: number | null; only?: 'age' | 'clock'; absent?: string } = $props();

  function copy(event: ClipboardEvent & { currentTarget: HTMLTimeElement }) {
    const selection = getSelection();
    if (
      ![selection?.anchorNode, selection?.focusNode].every((end) => end && event.currentTarget.contains(end))
    )
      return;
    event.clipboardData?.setData('text/plain', event.currentTarget.dateTime);
    event.preventDefault();
  }
</script>

{#if at}
  <time datetime={isoTime(at)} title="{toTimeInput(at)} {zoneName(at)}" oncopy={copy}>
    <span>{only === 'age' ? relativeTime(at, connection.now) : clockTime(at)}</span>
    {#if !only}<span class="quiet">({relativeTime(at, connection.now)})</span>{/if}
  </time>
{:else}
  <span class="quiet">{absent}</span>
{/if}

<style>
  span {
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }
</style>
