<script lang="ts">
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { flow } from '#lib/api/flow.svelte.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import FlowCharts from '#lib/overview/FlowCharts.svelte';
  import { createSink } from '#lib/sinks/acts.ts';
  import { destinationSummary } from '#lib/sinks/destination.ts';
  import { sinkName, sinkState } from '#lib/sinks/states.ts';
  import { commandLine } from '#lib/text/shell.ts';
  import { amount } from '#lib/text/units.ts';

  let { params } = $props();
</script>

<Part title="Sinks" offers={[createSink(params)]}>
  <Table
    label="Sinks"
    listing={{
      noun: 'sink',
      sorts: { Sink: 'name', Lag: 'lag', 'Dead letters': 'dead_letters' },
      shows: [
        ['enabled:true', 'enabled'],
        ['enabled:false', 'disabled'],
      ],
    }}
    source={read('/orgs/{org_id}/sinks', params, listQuery())}
    key={({ sink_id }) => sink_id}
    columns={['Sink', 'State', 'Destination', 'Lag', 'Dead letters']}
    numeric={['Lag', 'Dead letters']}
    empty="No sinks yet. A sink delivers every change to Kafka, NATS, MQTT, Redis, Postgres, a webhook or files."
    command={commandLine('sink create', [], { org: params.org_id, file: 'stream' })}
  >
    {#snippet cells(sink)}
      {const live = $derived(flow.latest[sink.org_id]?.sinks[sink.sink_id])}
      <td><a href={to`/orgs/${sink.org_id}/sinks/${sink.sink_id}`}><Name text={sinkName(sink)} /></a></td>
      <td>
        {#if live}
          {const { tone, label } = $derived(sinkState(live.state, live.warnings))}
          <State {tone} text={label} />
        {/if}
      </td>
      <td><Name text={destinationSummary(sink.sink_type, sink.options)} /></td>
      <td>{live && amount(live.behind)}</td>
      <td>{live && amount(live.dead_letters)}</td>
    {/snippet}
  </Table>
</Part>
<FlowCharts org={params.org_id} />
