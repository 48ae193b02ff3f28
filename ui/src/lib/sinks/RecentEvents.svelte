<!-- @component The latest events that a sink has delivered, as the gateway reads them back from the journal. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import type { Schemas } from '#lib/api/routes.ts';
  import Code from '#lib/components/Code.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import Name from '#lib/components/Name.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { documentPage } from '#lib/documents/address.ts';
  import { patchSummary, prettyJson } from '#lib/text/json.ts';
  import { amount } from '#lib/text/units.ts';

  let { org_id, sink_id }: { org_id: string; sink_id: string } = $props();
  const source = $derived(read('/orgs/{org_id}/sinks/{sink_id}/recent-events', { org_id, sink_id }));

  /** Summarizes the patches of a change, or else the document that the event contains. */
  function summary({ kind, body, reformatted }: Schemas['RecentEvent']): string {
    if (reformatted) return `${kind}, sent with earlier settings`;
    if (!body) return `${kind}, content not available`;
    const { patches, after } = body as { patches?: unknown; after?: unknown };
    if (kind === 'change' && Array.isArray(patches)) return patchSummary(patches).trim() || kind;
    const content = kind === 'tombstone' ? undefined : (after ?? patches);
    return (content ? patchSummary([{ action: 'put', path: [], value: content }]).trim() : '') || kind;
  }
</script>

{#if source.problem && !source.data}
  <Failure problem={source.problem} retry={() => source.refresh()} />
{:else}
  <Table
    label="Delivered events"
    sliding
    rows={source.data?.events}
    key={({ sequence }) => sequence}
    columns={['Document', 'Formation', 'Content', 'Observed', 'Sequence']}
    numeric={['Sequence']}
    empty={source.data?.truncated
      ? "This sink delivered none of the journal's latest events. Earlier ones aren't searched."
      : "The journal has no event that this sink delivered. Snapshots from a backfill or a catch-up aren't listed."}
  >
    {#snippet cells(event)}
      <td>
        {#if event.kind === 'presence'}
          <span class="quiet">Presence of a device</span>
        {:else}
          <a href={documentPage({ org_id, app_id: event.app_id }, event.document_id)}>
            <Name text={event.document_id} />
          </a>
        {/if}
      </td>
      <td>{event.app_id}</td>
      <td><code><Name text={summary(event)} /></code></td>
      <td><Time at={event.timestamp_ms} only="clock" /></td>
      <td>{amount(event.sequence)}</td>
    {/snippet}
    {#snippet details({ sequence, body, reformatted })}
      {#if reformatted}
        <p class="quiet">
          The sink's settings have changed since, so the gateway can't tell in which form it delivered this
          event.
        </p>
      {:else if body}
        <Code label="Event {sequence}" text={prettyJson(body)} />
      {:else}
        <p class="quiet">
          This event is too large to show, or the journal lacks the whole document that the sink was sent.
        </p>
      {/if}
    {/snippet}
  </Table>
  {#if source.data?.events.length}
    <p class="quiet">
      The latest events, read from the journal with this sink's filter and redaction. Snapshots from the
      sink's start, a backfill or a repair aren't listed. Encrypted values stay encrypted here. {source.data
        .truncated
        ? "Earlier events aren't searched."
        : ''}
    </p>
  {/if}
{/if}
