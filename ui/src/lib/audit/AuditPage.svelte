<script lang="ts">
  import { numberParam, param, pickParams, to } from '#lib/address.ts';
  import AuditLog from '#lib/audit/AuditLog.svelte';
  import Retention from '#lib/audit/Retention.svelte';
  import { forwardChain, signChain, stopForwarding, verifyChain } from '#lib/audit/acts.ts';
  import { actionPhrase, exportPath, readChain, readForwarding, readMatches } from '#lib/audit/log.ts';
  import Jobs from '#lib/cluster/Jobs.svelte';
  import Export from '#lib/components/Export.svelte';
  import Filter from '#lib/components/Filter.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import type { Choice } from '#lib/forms/fields.ts';
  import { destinationSummary } from '#lib/sinks/destination.ts';
  import { zoneName } from '#lib/text/time.ts';
  import { amount, matches } from '#lib/text/units.ts';

  let { org_id }: { org_id?: string } = $props();
  const query = $derived({
    ...pickParams('actor', 'action', 'text', 'result', 'request_id', 'target'),
    from: numberParam('from'),
    until: numberParam('until'),
  });
  const total = $derived(Object.values(query).some(Boolean) ? readMatches(org_id, query).data : undefined);
  const chain = $derived(readChain(org_id).data);
  const forwarding = $derived(readForwarding(org_id).data?.forwarding);
  const actions = $derived(
    chain?.operations
      ?.map((action): Choice => [action, actionPhrase(action)])
      .sort((one, other) => one[1].localeCompare(other[1])) ?? [],
  );
  let open = $state(['from', 'until', 'request_id', 'target'].some(param));
</script>

<div class="row">
  <h2 class="grow">Audit log</h2>
  {#if org_id}<a class="button" href={to`/orgs/${org_id}/audit/refused-devices`}>Rejected devices</a>{/if}
  <Export path={exportPath(org_id, query, 'csv')}>Export CSV</Export>
  <Export path={exportPath(org_id, query, 'jsonl')}>Export JSON</Export>
  {#if chain}<ActButton act={verifyChain(org_id, chain.last)} />{/if}
</div>
<Jobs kind="verify" title="Full log verification" {org_id} />
{#if forwarding?.failure}<Notice tone="warn">Forwarding is failing: {forwarding.failure}</Notice>{/if}
{#if chain}
  <div class="panel columns">
    <p>
      <span class="quiet">
        {#if chain.signed_through}
          Signed through entry {amount(chain.signed_through)}, <Time at={chain.signed_at} only="age" />.
        {:else}
          No signed checkpoints yet.
        {/if}
      </span>
      <ActButton act={signChain(org_id)} inRow />
    </p>
    <p>
      <span class="quiet">
        {forwarding
          ? `Forwarded through entry ${amount(forwarding.forwarded_through)} to ${destinationSummary(forwarding.sink_type)}.`
          : 'Forwarding is not configured.'}
      </span>
      <ActButton act={forwardChain(org_id, forwarding)} inRow />
      {#if forwarding}
        <ActButton act={stopForwarding(org_id)} inRow />
      {/if}
    </p>
    <Retention {org_id} />
  </div>
{/if}
<div class="row filters">
  <Filter name="actor" label="Actor" /><Filter
    name="action"
    label="Action"
    choices={[['', 'any'], ...actions]}
  /><Filter name="text" label="Contains" /><Filter
    name="result"
    label="Result"
    choices={[['', 'any'], 'done', ['refused', 'rejected']]}
  />
  <button aria-expanded={open} onclick={() => (open = !open)}>More filters</button>
  <p class="total quiet">{total && matches(total.count, total.exact)}</p>
</div>
{#if open}
  <div class="row filters">
    <Filter name="from" label="From ({zoneName()})" time /><Filter
      name="until"
      label="Until ({zoneName()})"
      time
    /><Filter name="target" label="Target" /><Filter name="request_id" label="Request ID" />
  </div>
{/if}
<AuditLog {org_id} {query} filters={Object.keys(query)} />
{#if chain && chain.first > 1}
  <Notice tone="off">Entries up to {amount(chain.first - 1)} were removed by the retention policy.</Notice>
{/if}

<style>
  /* Reserve the space even without a total, so that the filters don't shift while the user types. */
  .total {
    min-width: 96px;
    margin-left: auto;
    line-height: var(--target);
    text-align: right;
  }
  .panel {
    row-gap: 0;
    margin-top: -8px;
    padding-block: 8px;
  }
</style>
