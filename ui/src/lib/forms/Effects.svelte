<!-- @component What an action removes, changes and keeps, in the gateway's words. -->
<script lang="ts">
  import Notice from '#lib/components/Notice.svelte';
  import type { Effect } from '#lib/forms/effects.ts';
  import { withMarks } from '#lib/text/names.ts';
  import { amount } from '#lib/text/units.ts';

  const HEADINGS = { removed: 'What goes', changed: 'What changes', kept: 'What stays' };

  let { effects }: { effects: Effect[] } = $props();
  const byImpact = $derived(
    Object.groupBy(effects, ({ impact }) => (impact in HEADINGS ? impact : 'changed')),
  );
</script>

<Notice tone="warn" role="status">
  {#each ['removed', 'changed', 'kept'] as const as impact (impact)}
    {#if byImpact[impact]}
      <strong>{HEADINGS[impact]}</strong>
      <ul aria-label={HEADINGS[impact]}>
        {#each byImpact[impact] as { description, count }, index (index)}
          <li>{withMarks(description)}{count ? `: ${amount(count)}` : ''}</li>
        {/each}
      </ul>
    {/if}
  {/each}
</Notice>

<style>
  ul {
    margin: 0 0 4px;
    padding-left: 20px;
  }
</style>
