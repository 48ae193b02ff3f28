<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { flow } from '#lib/api/flow.svelte.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Verdict from '#lib/audit/Verdict.svelte';
  import type { AuditEntry } from '#lib/audit/chain.ts';
  import { type AuditQuery, actionPhrase, readAudit } from '#lib/audit/log.ts';
  import { targetName, targetNode } from '#lib/audit/target.ts';
  import Id from '#lib/components/Id.svelte';
  import Name from '#lib/components/Name.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { sinkName } from '#lib/sinks/states.ts';
  import { inWords } from '#lib/text/names.ts';
  import { amount, duration } from '#lib/text/units.ts';

  /** A membership change or a leadership transfer is logged as `decided`, before it is carried out. */
  const SUCCESSES = ['done', 'decided'];

  let {
    org_id,
    query,
    filters,
    refusedDevices = false,
  }: { org_id?: string; query: AuditQuery; filters?: string[]; refusedDevices?: boolean } = $props();
  const source = $derived(
    org_id && refusedDevices
      ? read('/orgs/{org_id}/audit/refused-devices', { org_id }, query)
      : readAudit(org_id, query),
  );

  /** Newer operations are stored under a more general action, and a snapshot as a denial that succeeded. */
  function effectiveAction({ action, result, details }: AuditEntry): string {
    if (action === 'refused' && result === 'done') return 'save_snapshot';
    return details?.find(({ name }) => name === 'operation')?.value ?? action;
  }

  function nodeNameOf({ target }: AuditEntry): string | undefined {
    const id = targetNode(target);
    if (!id || !session.may('cluster:read')) return undefined;
    return read('/cluster', {}).data?.nodes.find(({ node_id }) => node_id === id)?.name;
  }

  function sinkNameOf(id: string): string {
    const sink = flow.sinks.find(({ sink_id }) => sink_id === id);
    return sink ? sinkName(sink) : id;
  }
</script>

<Verdict {org_id} entries={source.data} filtered={refusedDevices || Object.values(query).some(Boolean)} />
<Table
  label="Audit log"
  {source}
  {filters}
  key={({ number }) => number}
  columns={['Action', 'Target', 'Time', 'Result', 'Entry']}
  numeric={['Entry']}
  empty={refusedDevices ? 'No rejected devices.' : 'No entries yet.'}
>
  {#snippet cells(entry)}
    <td class="what">
      <strong><Name text={entry.actor.principal} /></strong>
      {actionPhrase(effectiveAction(entry))}{entry.count > 1 ? ` ${amount(entry.count)} times` : ''}
    </td>
    <td>
      <Name
        text={entry.action === 'refused' ? entry.target : targetName(entry.target, sinkNameOf)}
      />{#if nodeNameOf(entry)}<p class="quiet">{nodeNameOf(entry)}</p>{/if}
    </td>
    <td><Time at={entry.timestamp_ms} only="clock" /></td>
    <td>
      {#if SUCCESSES.includes(entry.result)}
        <State tone="well" text={entry.result === 'done' ? 'done' : 'accepted'} />
      {:else}
        <State tone="warn" text="rejected: {entry.result}" />
      {/if}
    </td>
    <td>{amount(entry.number)}</td>
  {/snippet}
  {#snippet details({ details: facts, actor, target, timestamp_ms, index, hash, previous })}
    <div class="columns">
      <dl>
        <dt>Target</dt>
        <dd><Name text={target} /></dd>
        {#each facts ?? [] as { name, value, before }, position (position)}
          <dt>{inWords(name)}</dt>
          <dd>
            {#if typeof before === 'string'}<span class="quiet"><Name text={before || 'none'} /> →</span>{/if}
            <Name text={value || 'none'} />
            {#if name.endsWith('_ms') && Number(value)}<span class="quiet">
                ({duration(Number(value))})
              </span>{/if}
          </dd>
        {/each}
      </dl>
      <dl>
        <dt>Time</dt>
        <dd><Time at={timestamp_ms} /></dd>
        {#if actor.source}
          <dt>Source</dt>
          <dd>
            {actor.source}{actor.method ? `, via ${inWords(actor.method)}` : ''}
          </dd>
        {/if}
        {#if actor.request_id}
          <dt>Request</dt>
          <dd><Id value={actor.request_id} /></dd>
        {/if}
        <dt>Log index</dt>
        <dd>{amount(index)}</dd>
        <dt>Hash</dt>
        <dd><Id value={hash} /> after <Id value={previous} /></dd>
      </dl>
    </div>
  {/snippet}
</Table>

<style>
  .what {
    min-width: 280px;
  }
  strong {
    font-weight: 500;
  }

  dt::first-letter {
    text-transform: uppercase;
  }
</style>
