<!-- @component Whether each sink has a document's latest change and, if not, why. -->
<script lang="ts">
  import { to } from '#lib/address.ts';
  import { invalidateWhere, read } from '#lib/api/cache.ts';
  import type { InFormation } from '#lib/api/routes.ts';
  import Name from '#lib/components/Name.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import type { Tone } from '#lib/components/tone.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { backfillDocument } from '#lib/sinks/coverage.ts';
  import { sinkName } from '#lib/sinks/states.ts';

  const TONES: Partial<Record<string, Tone>> = {
    delivered: 'well',
    pending: 'off',
    excluded: 'off',
    unknown: 'off',
  };

  let { org_id, app_id, document_id, changedAt }: InFormation & { document_id: string; changedAt: number } =
    $props();

  // A sink that is stopped reports nothing when the document changes.
  $effect(() => {
    if (changedAt) invalidateWhere((path) => path.includes('/deliveries/'));
  });
</script>

<Table
  label="Deliveries"
  source={read('/orgs/{org_id}/sinks', { org_id })}
  key={({ sink_id }) => sink_id}
  columns={['Sink', 'This document', '']}
  empty="This organization has no sinks."
>
  {#snippet cells(sink)}
    {const delivery = $derived(
      read('/orgs/{org_id}/sinks/{sink_id}/deliveries/{document_id}', { ...sink, document_id }, { app_id })
        .data?.[0],
    )}
    <td>
      <a
        href={delivery?.state === 'dead_lettered'
          ? to`/orgs/${org_id}/sinks/${sink.sink_id}/dead-letters?document_id=${document_id}`
          : to`/orgs/${org_id}/sinks/${sink.sink_id}`}
      >
        <Name text={sinkName(sink)} />
      </a>
    </td>
    <td>
      <State
        tone={TONES[delivery?.state ?? 'unknown'] ?? 'warn'}
        text={delivery?.explanation ?? 'not known yet'}
      />
    </td>
    <td>
      {#if delivery?.needs_backfill}<ActButton act={backfillDocument(sink, delivery)} inRow />{/if}
    </td>
  {/snippet}
</Table>
