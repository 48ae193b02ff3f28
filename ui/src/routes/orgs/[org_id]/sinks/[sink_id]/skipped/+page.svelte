<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import Part from '#lib/components/Part.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { backfillSink, dismissBackfill } from '#lib/sinks/coverage.ts';
  import { asSentence, withMarks } from '#lib/text/names.ts';
  import { amount } from '#lib/text/units.ts';

  let { params } = $props();
  const sink = $derived(read('/orgs/{org_id}/sinks/{sink_id}', params).data);
</script>

<Loaded source={read('/orgs/{org_id}/sinks/{sink_id}/coverage', params)}>
  {#snippet children({ skips, discards = [], backfills })}
    <Part
      title="Skipped events"
      about="The destination lacks a document if its latest change is in one of these ranges."
      offers={sink ? [backfillSink(sink), ...(backfills.length ? [dismissBackfill(sink)] : [])] : []}
    >
      <Table
        label="Skipped events"
        rows={[...skips, ...discards]}
        key={({ reason, first, last, recorded_at }) => `${reason}-${first}-${last}-${recorded_at}`}
        columns={['Events', 'Reason', 'Recorded']}
        empty="The sink hasn't skipped anything that passes its filter."
      >
        {#snippet cells({ first, last, description, recorded_at })}
          <td>{amount(first)}{first === last ? '' : ` to ${amount(last)}`}</td>
          <td>{withMarks(asSentence(description))}</td>
          <td><Time at={recorded_at || undefined} absent="unknown" /></td>
        {/snippet}
      </Table>
    </Part>
  {/snippet}
</Loaded>
