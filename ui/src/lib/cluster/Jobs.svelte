<!-- @component Progress of the latest job of a kind, shown while it runs and for a while afterward. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { send } from '#lib/api/client.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import Notice from '#lib/components/Notice.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import type { Act } from '#lib/forms/acts.svelte.ts';
  import { unquoteResponse } from '#lib/sinks/responses.ts';
  import { amount, counted } from '#lib/text/units.ts';

  const SHOWN_AFTER_MS = 10 * 60_000;
  let { kind, title, org_id, sink_id }: { kind: string; title: string; org_id?: string; sink_id?: string } =
    $props();
  const job = $derived(
    read('/jobs', {}, { org_id }).data?.find(
      (job) => job.kind === kind && (!sink_id || job.sink_id === sink_id),
    ),
  );
  const cancel = (job_id: string): Act => ({
    label: 'Cancel',
    // Anyone who sees the verification of an audit log may cancel it.
    permission: sink_id && 'sink:update',
    scope: { org_id },
    async run() {
      await send('post', '/jobs/{job_id}/cancel', { job_id });
    },
  });
</script>

{#if job && connection.now - (job.finished_at ?? Infinity) < SHOWN_AFTER_MS}
  <Notice tone={job.state === 'failed' || job.failed ? 'bad' : job.state === 'done' ? 'well' : 'off'}>
    <strong role="status">{title}: {job.state}.</strong>
    {amount(job.done)} of {kind === 'redrive'
      ? counted(job.total, 'rejected event')
      : amount(job.total)}{job.failed ? `, ${amount(job.failed)} failed` : ''}{job.message
      ? `: ${unquoteResponse(job.message)}`
      : '.'}
    {#snippet actions()}
      {#if job.state === 'running'}
        <progress aria-label={title} value={job.done} max={job.total}></progress>
        {#if job.cancellable}<ActButton act={cancel(job.job_id)} inRow />{/if}
      {/if}
    {/snippet}
  </Notice>
{/if}
