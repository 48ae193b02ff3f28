<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { urlOf } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import { saveBackups } from '#lib/cluster/acts.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { requestUrl } from '#lib/root.ts';
  import { compareNames } from '#lib/text/names.ts';
  import { commandLine } from '#lib/text/shell.ts';
  import { byteSize, duration } from '#lib/text/units.ts';
</script>

<Loaded source={read('/cluster/backups', {})}>
  {#snippet children(nodes)}
    {const configured = $derived(nodes.some(({ backups }) => backups))}
    <div class="row">
      <p class="grow quiet">A snapshot contains the full state. Restoring one requires the encryption key.</p>
      {#if session.may('cluster:save-snapshot')}
        <a
          class="button"
          href={requestUrl(urlOf('/cluster/snapshot', {}, { consistency: connection.staleSince && 'stale' }))}
          download
        >
          Download a snapshot
        </a>
      {/if}
      {#if configured}<ActButton act={saveBackups()} primary />{/if}
    </div>
    <Table
      label="Backups"
      rows={configured ? nodes.toSorted((one, other) => compareNames(one.name, other.name)) : []}
      key={({ node_id }) => node_id}
      columns={['Node', 'State', 'Last', 'Next', 'Retained']}
      numeric={['Retained']}
      empty="Scheduled backups are not configured on any node. Set PEAT_BACKUP_DIR to s3://BUCKET/PREFIX or to a directory outside the data directory, and restart the node."
      command={commandLine('snapshot save', ['today.snapshot'])}
    >
      {#snippet cells({ name, problem, backups })}
        {const failure = $derived(problem ?? backups?.failure?.reason)}
        <td>{name}</td>
        <td>
          <State
            tone={failure ? 'bad' : backups ? 'well' : 'off'}
            text={failure ??
              (backups?.saving
                ? 'saving'
                : backups
                  ? `every ${duration(backups.interval_ms)}`
                  : 'PEAT_BACKUP_DIR is not set')}
          />
        </td>
        <td><Time at={backups?.snapshots[0]?.saved_at} absent={problem ? 'unknown' : 'never'} /></td>
        <td><Time at={backups?.next_at} absent="–" /></td>
        <td>{backups ? `${backups.snapshots.length} of ${backups.keep}` : '–'}</td>
      {/snippet}
      {#snippet details({ problem, backups })}
        {#each backups?.snapshots ?? [] as snapshot (snapshot.name)}
          <p>
            <code>{backups?.directory.replace(/\/?(\?|$)/, `/${snapshot.name}$1`)}</code>
            · {byteSize(snapshot.bytes)} · <Time at={snapshot.saved_at} />
          </p>
        {:else}
          <p class="quiet">{problem ? "This node's snapshots are unknown." : 'No snapshots yet.'}</p>
        {/each}
      {/snippet}
    </Table>
  {/snippet}
</Loaded>
<Loaded source={read('/cluster/recovery-log', {})}>
  {#snippet children({ read_to })}
    {#if read_to}
      <p class="quiet">Recovery log read up to: <Time at={read_to} /></p>
    {/if}
  {/snippet}
</Loaded>
