<script lang="ts">
  import { endSession } from '#lib/access/acts.ts';
  import { read } from '#lib/api/cache.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import type { QueryOf } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Name from '#lib/components/Name.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { inWords } from '#lib/text/names.ts';

  let { query }: { query: QueryOf<'/access/sessions'> } = $props();
</script>

<Table
  label="Sessions"
  listing={{
    noun: 'session',
    sorts: { Name: 'name', 'Signed in': 'created_at', 'Last used': 'last_used_at' },
  }}
  source={read('/access/sessions', {}, { ...query, ...listQuery() })}
  key={({ session_id }) => session_id}
  columns={['Name', 'Method', 'Source', 'Signed in', 'Last used', '']}
  empty="No sessions."
>
  {#snippet cells(row)}
    <td><Name text={row.name} /></td>
    <td>{row.provider ?? inWords(row.method)}</td>
    <td>{row.source}</td>
    <td><Time at={row.created_at} only="clock" /></td>
    <td><Time at={row.last_used_at} only="age" /></td>
    <td>
      {#if row.session_id === session.current?.session_id}
        <span class="quiet">this browser</span>
      {:else}
        <ActButton act={endSession(row, query.mine ? undefined : { org_id: query.org_id })} inRow />
      {/if}
    </td>
  {/snippet}
</Table>
