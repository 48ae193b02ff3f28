<!-- @component Whether each sink has delivered a document's latest change, based on dead letters and lag. -->
<script lang="ts">
  import { to } from '$lib/address';
  import { read } from '$lib/api/cache';
  import { connection } from '$lib/api/connection.svelte';
  import type { InFormation } from '$lib/api/routes';
  import Name from '$lib/components/Name.svelte';
  import State from '$lib/components/State.svelte';
  import Table from '$lib/components/Table.svelte';
  import type { Tone } from '$lib/components/tone';
  import { type Sink, passesFilter, sinkName, sinkState } from '$lib/sinks/states';

  let { org_id, app_id, document_id, changedAt }: InFormation & { document_id: string; changedAt: number } =
    $props();

  function delivery(sink: Sink): { tone: Tone; text: string } {
    if (!passesFilter(sink, { app_id, document_id })) return { tone: 'off', text: 'excluded by filter' };
    const letters = read('/orgs/{org_id}/sinks/{sink_id}/dead-letters', sink, {
      app_id,
      document_id,
      limit: 1,
    }).data;
    const status = read('/orgs/{org_id}/sinks/{sink_id}/status', sink).data;
    if (!letters || !status) return { tone: 'off', text: 'not known yet' };
    if (letters.length) return { tone: 'warn', text: `dead-lettered: ${letters[0].answer}` };
    if (
      status.catching_up ||
      (status.behind_events && connection.now - (status.behind_seconds + 1) * 1000 <= changedAt)
    )
      return { tone: 'off', text: `may be pending; the sink ${sinkState(status.state).phrase}` };
    return { tone: 'well', text: 'up to date' };
  }
</script>

<Table
  label="Deliveries"
  source={read('/orgs/{org_id}/sinks', { org_id })}
  key={({ sink_id }) => sink_id}
  columns={['Sink', 'This document']}
  empty="This organization has no sinks."
>
  {#snippet cells(sink)}
    <td>
      <a href={to`/orgs/${org_id}/sinks/${sink.sink_id}?document_id=${document_id}`}>
        <Name text={sinkName(sink)} />
      </a>
    </td>
    <td><State {...delivery(sink)} /></td>
  {/snippet}
</Table>
