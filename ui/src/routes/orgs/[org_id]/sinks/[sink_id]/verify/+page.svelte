<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { amount } from '#lib/text/units.ts';

  const DIFFERENCES = {
    missing: 'missing from the destination',
    different: 'has other content',
    extra: 'only in the destination',
  };

  let { params } = $props();
  const jobs = $derived(read('/jobs', {}, { org_id: params.org_id }).data);
  const job = $derived(
    jobs?.find(
      ({ kind, sink_id, finished_at }) => kind === 'verify_sink' && sink_id === params.sink_id && finished_at,
    ),
  );
  const repairs = $derived(read('/orgs/{org_id}/sinks/{sink_id}/status', params).data?.repairs);
</script>

<Part title="Last verification">
  {#if job}
    <dl class="panel">
      <dt>Finished</dt>
      <dd><Time at={job.finished_at} /></dd>
      <dt>Result</dt>
      <dd>{job.message ?? job.state}</dd>
      {#if job.comparison}
        <dt>Documents</dt>
        <dd>
          {amount(job.comparison.equal)} equal, {amount(job.comparison.different)} different,
          {amount(job.comparison.repaired)} repaired, {amount(job.comparison.skipped)} skipped
        </dd>
      {/if}
    </dl>
    {#if job.comparison?.different}
      <Table
        label="Differences"
        rows={job.comparison.differences}
        key={({ app_id, document_id }) => JSON.stringify([app_id, document_id])}
        columns={['Document', 'Formation', 'Difference']}
        empty="Listing the documents requires the permission document:read."
      >
        {#snippet cells({ app_id, document_id, kind })}
          <td><Name text={document_id} /></td>
          <td><Name text={app_id} /></td>
          <td>{DIFFERENCES[kind] ?? kind}</td>
        {/snippet}
      </Table>
    {/if}
  {:else if jobs}
    <p class="quiet">This sink hasn't been verified recently.</p>
  {/if}
</Part>
<Part title="Automatic repairs" about="When a destination loses data, the gateway delivers it again.">
  <Table
    label="Repairs"
    rows={repairs ?? []}
    key={({ began_at, after }) => `${began_at}-${after}`}
    columns={['Started', 'Reason', 'Redelivered']}
    empty="The gateway hasn't detected any loss."
  >
    {#snippet cells({ began_at, reason, after, through, by_snapshot })}
      <td><Time at={began_at} only="clock" /></td>
      <td>{reason}</td>
      <td>
        {by_snapshot
          ? 'document snapshots'
          : through > after
            ? `events ${amount(after + 1)} to ${amount(through)}`
            : 'nothing'}
      </td>
    {/snippet}
  </Table>
</Part>
