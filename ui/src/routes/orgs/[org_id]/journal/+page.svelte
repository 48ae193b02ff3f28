<script lang="ts">
  import { untrack } from 'svelte';
  import { pickParams } from '#lib/address.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { flow } from '#lib/api/flow.svelte.ts';
  import { togglePause } from '#lib/api/watch.ts';
  import Code from '#lib/components/Code.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import Filter from '#lib/components/Filter.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { deviceName, devicePage } from '#lib/devices/presence.ts';
  import { documentPage } from '#lib/documents/address.ts';
  import { JournalTail, presenceOf } from '#lib/documents/journal.svelte.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { createSink } from '#lib/sinks/acts.ts';
  import { patchSummary, prettyJson } from '#lib/text/json.ts';
  import { inWords } from '#lib/text/names.ts';
  import { amount } from '#lib/text/units.ts';

  /** Number of past events to load. With a filter, more are loaded because most won't match. */
  const LOOK_BACK_EVENTS = { plain: 50, filtered: 2000 };
  let { params } = $props();
  const tail = new JournalTail();
  const org_id = $derived(params.org_id);
  const { app_id, collection, key } = $derived(pickParams('app_id', 'collection', 'key'));

  $effect(() => {
    if (!flow.loaded) return;
    const filter = { app_id, collection, key };
    const head = untrack(() => flow.latest)[org_id]?.head;
    const after =
      head && Math.max(0, head - LOOK_BACK_EVENTS[app_id || collection || key ? 'filtered' : 'plain']);
    return tail.follow(
      org_id,
      after,
      (event) =>
        (!filter.app_id || event.app_id === filter.app_id) &&
        (!filter.collection || event.document_id.startsWith(`${filter.collection}:`)) &&
        event.document_id.startsWith(filter.key),
    );
  });
</script>

<div class="row filters">
  <Filter name="key" label="Key prefix" /><Filter name="collection" label="Collection" /><Filter
    name="app_id"
    label="Formation"
  />
  <span class="grow wide-only"></span>
  <div class="row">
    <button onclick={togglePause}>{connection.paused ? 'Resume' : 'Pause'}</button>
    <ActButton
      act={{
        ...createSink(params, { app_ids: app_id, collections: collection, key_prefixes: key }),
        label: 'Create sink from filter…',
      }}
    />
  </div>
</div>
{#if tail.problem}
  <Failure problem={tail.problem} />
{:else}
  <Table
    label="Events"
    sliding
    rows={tail.events}
    key={({ sequence }) => sequence}
    filters={['app_id', 'collection', 'key']}
    columns={['Document', 'Formation', 'Change', 'Time', 'Sequence']}
    numeric={['Sequence']}
    empty="No events yet. Document changes appear here as they happen."
  >
    {#snippet cells(event)}
      {const device = $derived(presenceOf(event))}
      <td class="document">
        {#if !device}
          <a href={documentPage(event, event.document_id)}><Name text={event.document_id} /></a>
        {:else}
          <span class="quiet">Presence of</span>
          {#if device.state === 'removed'}<Name text={deviceName(device)} />{:else}
            <a href={devicePage(event, device.endpoint_id)}><Name text={deviceName(device)} /></a>{/if}
        {/if}
      </td>
      <td>{event.app_id}</td>
      <td>
        {#if device}{inWords([device.previous_state, device.state].filter(Boolean).join(' → '))}{:else}<code>
            {patchSummary(event.patches) || event.kind}
          </code>{/if}
      </td>
      <td><Time at={event.timestamp_ms} only="clock" /></td>
      <td>{amount(event.sequence)}</td>
    {/snippet}
    {#snippet details(event)}<Code label="Event {event.sequence}" text={prettyJson(event)} />{/snippet}
  </Table>
{/if}
{#if tail.trimmedThrough}
  <Notice tone="off">
    Events up to {amount(tail.trimmedThrough)} were removed by the retention policy.
  </Notice>
{/if}

<style>
  .document {
    min-width: 200px;
  }
</style>
