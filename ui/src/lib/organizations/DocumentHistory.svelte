<!-- @component The size and the retention of an organization's document history. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Figure from '#lib/components/Figure.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Time from '#lib/components/Time.svelte';
  import { removeRetention, setRetention } from '#lib/organizations/history.ts';
  import { retentionInWords } from '#lib/organizations/retention.ts';
  import { byteSize } from '#lib/text/units.ts';

  let { org_id }: { org_id: string } = $props();
  const history = $derived(read('/orgs/{org_id}/history', { org_id }));
  const offers = $derived.by(() => {
    const { data } = history;
    if (!data) return [];
    return [setRetention(org_id, data), ...(data.retention ? [removeRetention(org_id, data)] : [])];
  });
</script>

<Part title="Document history" {offers}>
  <Loaded source={history}>
    {#snippet children({ retention, usage })}
      <!-- No usage bar: retention keeps the size near its limit, which is not a warning. -->
      <div class="figures">
        <Figure
          label="Stored size"
          used={usage?.bytes}
          format={byteSize}
          note={usage ? undefined : 'no documents measured yet'}
        />
      </div>
      <p>
        {retention ? `History is limited to ${retentionInWords(retention)}.` : 'All history is kept.'}
        {#if usage?.oldest_at}Oldest change: <Time at={usage.oldest_at} />{/if}
      </p>
      {#if usage?.over_limit}
        <p>
          <State tone="warn" text="over the limit" /> The content and the newest events of the documents exceed
          the size limit. Raise the limit, or delete documents.
        </p>
      {/if}
    {/snippet}
  </Loaded>
</Part>
