<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Code from '#lib/components/Code.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { readableResponse } from '#lib/sinks/responses.ts';
  import { amount, byteSize } from '#lib/text/units.ts';

  let { params } = $props();
  const sink = $derived(read('/orgs/{org_id}/sinks/{sink_id}', params).data);
</script>

<Table
  label="Attempts"
  sliding
  source={read('/orgs/{org_id}/sinks/{sink_id}/attempts', params)}
  key={({ ended_at, sequence }) => `${ended_at}-${sequence}`}
  columns={['Time', 'Result', 'Response', 'Events', 'Duration']}
  numeric={['Events', 'Duration']}
  empty="The current leader has made no delivery attempts yet."
>
  {#snippet cells(attempt)}
    <td><Time at={attempt.ended_at} only="clock" /></td>
    <td>
      <State tone={attempt.delivered ? 'well' : 'warn'} text={attempt.delivered ? 'delivered' : 'failed'} />
    </td>
    <td><code>{readableResponse(sink, attempt.answer)}</code></td>
    <td>{attempt.sequence ? amount(attempt.events) : 'test'}</td>
    <td>{amount(attempt.duration_ms)} ms</td>
  {/snippet}
  {#snippet details(attempt)}
    <Code label="Sent {byteSize(attempt.bytes)}, from event {attempt.sequence}" text={attempt.request} />
  {/snippet}
</Table>
