<script lang="ts">
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import Gone from '#lib/audit/Gone.svelte';
  import Jobs from '#lib/cluster/Jobs.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Message from '#lib/components/Message.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import State from '#lib/components/State.svelte';
  import Tabs from '#lib/components/Tabs.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import FlowCharts from '#lib/overview/FlowCharts.svelte';
  import Cause from '#lib/sinks/Cause.svelte';
  import { changeSink, testSink, toggleSink } from '#lib/sinks/acts.ts';
  import { backfillSink, decideRepair, dismissBackfill } from '#lib/sinks/coverage.ts';
  import { destinationSummary } from '#lib/sinks/destination.ts';
  import { sinkName, sinkState } from '#lib/sinks/states.ts';
  import { isReadable, verifySink } from '#lib/sinks/verification.ts';
  import { asSentence } from '#lib/text/names.ts';
  import { DAY_MS, amount, counted, duration } from '#lib/text/units.ts';

  let { params, children: content } = $props();
  const { org_id, sink_id } = $derived(params);
  const base = $derived(to`/orgs/${org_id}/sinks/${sink_id}`);
  const status = $derived(read('/orgs/{org_id}/sinks/{sink_id}/status', params).data);
  const cursor = $derived(read('/orgs/{org_id}/sinks/{sink_id}/cursor', params).data);
  const coverage = $derived(read('/orgs/{org_id}/sinks/{sink_id}/coverage', params).data);
  const recentRepair = $derived(status?.repairs?.find(({ began_at }) => connection.now - began_at < DAY_MS));
  // During an upgrade, an older node may respond without warnings.
  const warnings = $derived(status?.warnings ?? []);
</script>

<Loaded source={read('/orgs/{org_id}/sinks/{sink_id}', params)}>
  {#snippet children(sink)}
    <Heading title={sinkName(sink)} about={destinationSummary(sink.sink_type, sink.options)}>
      <ActButton act={toggleSink(sink)} /><ActButton act={testSink(sink)} />
      {#if isReadable(sink)}<ActButton act={verifySink(sink)} />{/if}
      <ActButton act={changeSink(sink)} />
    </Heading>
    {#if status && status.state !== 'running'}<Cause {sink} {status} />{/if}
    {#if warnings.length}
      <Notice tone="warn">
        {#each warnings as warning, index (index)}
          <p>
            <strong>Warning:</strong>
            <Message text={warning} />
          </p>
        {/each}
        {#snippet actions()}
          {const remedies = $derived(coverage?.remedies ?? [])}
          {#if remedies.includes('dismiss')}<ActButton act={dismissBackfill(sink)} />{/if}
          {#if remedies.includes('repair')}<ActButton act={verifySink(sink, true)} primary />{/if}
          {#if remedies.includes('backfill')}<ActButton act={backfillSink(sink)} primary />{/if}
        {/snippet}
      </Notice>
    {/if}
    {#if coverage?.pending_repair}
      <Notice tone="warn">
        <strong>A repair is waiting for your decision.</strong>
        {asSentence(coverage.pending_repair)}
        {#snippet actions()}
          <ActButton act={decideRepair(sink, true)} /><ActButton act={decideRepair(sink, false)} primary />
        {/snippet}
      </Notice>
    {/if}
    {#each coverage?.backfills ?? [] as { backfill_id, app_id, collection, document_id, sent } (backfill_id)}
      <Notice tone="off">
        Backfilling {[app_id, collection, document_id].filter(Boolean).join(' · ') || 'all formations'}:
        {counted(sent, 'document')} sent.
      </Notice>
    {/each}
    {#if recentRepair}
      <Notice tone="off">
        <strong>An automatic repair started</strong>
        <Time at={recentRepair.began_at} only="age" />. {asSentence(recentRepair.reason)}
      </Notice>
    {/if}
    {#if status?.catching_up}
      <Notice tone="off">
        Catching up: the sink receives a snapshot of each document, then continues with the journal.
      </Notice>
    {/if}
    <Jobs kind="redrive" title="Redrive" {org_id} {sink_id} />
    <Jobs kind="verify_sink" title="Verification" {org_id} {sink_id} />
    <dl class="panel">
      <dt>State</dt>
      <dd>
        {#if status}
          {const { tone, label } = $derived(sinkState(status.state, warnings.length))}
          <State {tone} text={label} />
        {/if}
      </dd>
      <dt>Offset</dt>
      <dd>{cursor && amount(cursor.acknowledged)}</dd>
      <dt>Journal head</dt>
      <dd>{cursor && amount(cursor.head)}</dd>
      <dt>Lag</dt>
      <dd>
        {cursor && counted(cursor.lag, 'event')}{status?.behind_seconds
          ? `, ${duration(status.behind_seconds * 1000)}`
          : ''}
      </dd>
    </dl>
    <div class="charts"><FlowCharts org={org_id} sink={sink_id} /></div>
    <Tabs
      label="Sink"
      tabs={[
        ['Delivered', base, 'document:read'],
        [`Dead letters ${status?.dead_letters ? amount(status.dead_letters) : ''}`, `${base}/dead-letters`],
        ['Attempts', `${base}/attempts`],
        ...(isReadable(sink) ? [['Verification', `${base}/verify`] satisfies [string, string]] : []),
        ['Skipped', `${base}/skipped`],
        ['Settings', `${base}/settings`],
        ['Audit log', `${base}/history`, 'audit:read'],
      ]}
    />
    {@render content()}
  {/snippet}
  {#snippet gone()}<Gone kind="sink" {org_id} id={sink_id} />{/snippet}
</Loaded>

<style>
  /* Stacked, the charts would push the tabs off the screen. */
  .charts {
    @media (width < 1080px) {
      order: 1;
    }
  }
  dl {
    @media (width >= 1080px) {
      grid-template-columns: repeat(4, auto 1fr);
    }
    font-variant-numeric: tabular-nums;
  }
</style>
