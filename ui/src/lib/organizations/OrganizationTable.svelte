<script lang="ts">
  import { to } from '#lib/address.ts';
  import { Resource } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { flow } from '#lib/api/flow.svelte.ts';
  import type { Listing } from '#lib/api/listing.ts';
  import { changeRate } from '#lib/api/series.ts';
  import Name from '#lib/components/Name.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import { orUnknown } from '#lib/components/tone.ts';
  import type { Organization } from '#lib/organizations/acts.ts';
  import { eventsBehind, isTroubled } from '#lib/sinks/states.ts';
  import { commandLine } from '#lib/text/shell.ts';
  import { amount, sumOf } from '#lib/text/units.ts';

  let list: { source?: Resource<Organization[]>; rows?: Organization[]; listing?: Listing } = $props();
</script>

<Table
  label="Organizations"
  {...list}
  key={({ org_id }) => org_id}
  columns={['Organization', 'Sinks', 'Changes/s', 'Lag', 'Dead letters']}
  numeric={['Changes/s', 'Lag', 'Dead letters']}
  empty="No organizations yet. An organization owns formations and sinks."
  command={commandLine('org create', ['acme'])}
>
  {#snippet cells({ org_id, display_name })}
    {const sinks = $derived(flow.sinks.filter((sink) => sink.org_id === org_id))}
    {const troubled = $derived(sinks.filter(isTroubled).length)}
    {const running = $derived(sinks.filter(({ state }) => state === 'running').length)}
    <td>
      <a href={to`/orgs/${org_id}`}><Name text={org_id} /></a>
      {#if display_name !== org_id}<span class="quiet">&ensp;<Name text={display_name} /></span>{/if}
    </td>
    <td>
      {#if sinks.length}
        <State
          {...orUnknown(
            troubled
              ? { tone: 'warn', text: `${troubled} of ${sinks.length} unhealthy` }
              : { tone: running ? 'well' : 'off', text: `${running} of ${sinks.length} running` },
          )}
        />
      {:else}
        –
      {/if}
    </td>
    <td>{connection.uncertain ? '–' : amount(flow.series(changeRate, org_id).at(-1)?.value ?? 0)}</td>
    <td>{amount(eventsBehind({ org_id }))}</td>
    <td>{amount(sumOf(sinks, (sink) => sink.dead_letters))}</td>
  {/snippet}
</Table>
