<script lang="ts">
  import { page } from '$app/state';
  import { numberParam, param, pickParams } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { urlOf } from '#lib/api/routes.ts';
  import Code from '#lib/components/Code.svelte';
  import Copy from '#lib/components/Copy.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Skeleton from '#lib/components/Skeleton.svelte';
  import Table from '#lib/components/Table.svelte';
  import Tabs from '#lib/components/Tabs.svelte';
  import Time from '#lib/components/Time.svelte';
  import Compare from '#lib/documents/Compare.svelte';
  import Content from '#lib/documents/Content.svelte';
  import Deliveries from '#lib/documents/Deliveries.svelte';
  import ErasedCopies from '#lib/documents/ErasedCopies.svelte';
  import KeptVersions from '#lib/documents/KeptVersions.svelte';
  import Origin from '#lib/documents/Origin.svelte';
  import Timeline from '#lib/documents/Timeline.svelte';
  import Versions from '#lib/documents/Versions.svelte';
  import { DELETION_REASONS, eraseDocument } from '#lib/documents/acts.ts';
  import { markedName, saveFile } from '#lib/download.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { patchSummary, prettyJson } from '#lib/text/json.ts';
  import { amount } from '#lib/text/units.ts';

  let { params } = $props();
  const current = $derived(
    read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}', params, { fields: true }),
  );
  const asOf = $derived(numberParam('change'));
  const lookup = $derived(
    asOf
      ? read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}/changes', params, {
          before: asOf + 1,
          limit: 1,
        })
      : undefined,
  );
  const change = $derived(lookup?.data?.[0]);
  const source = $derived(
    change
      ? read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}', params, {
          fields: true,
          heads: change.heads.join(','),
        })
      : current,
  );
  const view = (tab: string) =>
    urlOf(
      page.url.pathname,
      {},
      { ...pickParams('collection', 'prefix', 'q', 'diverged', 'order', 'change'), tab },
    );
</script>

<div class="row">
  <h2 class="grow"><Name text={params.document_id} /></h2>
  <div class="row">
    <Copy text={page.url.href} label="Copy link" />
    <button
      disabled={!source.data?.content}
      onclick={() =>
        saveFile(
          markedName(`${params.document_id}.json`, read('/session/methods', {}).data?.banner?.text),
          prettyJson(source.data?.content),
        )}
    >
      Download
    </button>
    <ActButton act={eraseDocument(params)} />
  </div>
</div>
<Loaded source={current}>
  {#snippet children(latest)}
    {const { changes, deleted, last_modified, versions } = $derived(latest)}
    {const first = $derived(latest.history_from ?? 1)}
    {#if versions}<Versions document={params} {versions} />{/if}
    <Tabs
      label="Document"
      current={view(param('tab'))}
      tabs={[
        ['Content', view('')],
        ['JSON', view('json')],
        [`Changes ${amount(changes)}`, view('changes')],
        ['Versions', view('versions')],
        ['Compare', view('compare')],
        ['Deliveries', view('deliveries'), 'sink:read'],
      ]}
    />
    {#if deleted}
      {const status = $derived(
        read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}/status', params).data,
      )}
      <Notice tone="off">
        Deleted at <Time at={last_modified} />. {DELETION_REASONS[status?.reason ?? '']}
      </Notice>
      {#if status?.sinks?.length}<ErasedCopies sinks={status.sinks} />{/if}
    {/if}
    {#if first > 1 && !['deliveries', 'versions'].includes(param('tab'))}
      <p class="quiet">
        History is kept from change {amount(first)}. The organization's history retention has removed earlier
        changes.
      </p>
    {/if}
    {#if param('tab') === 'changes'}
      <Table
        label="Changes"
        source={read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}/changes', params)}
        key={({ hash }) => hash}
        columns={['Change', 'Summary']}
        empty="No changes stored."
      >
        {#snippet cells(row)}
          <td>
            <a href={urlOf(page.url.pathname, {}, { change: row.number })}>Change {row.number}</a>
            <p class="quiet"><Origin origin={row} /></p>
          </td>
          <td><code>{patchSummary(row.patches)}</code></td>
        {/snippet}
        {#snippet details(row)}<Code label="Change {row.number}" text={prettyJson(row)} />{/snippet}
      </Table>
    {:else if param('tab') === 'versions'}
      <KeptVersions document={params} />
    {:else if param('tab') === 'compare'}
      <Compare path={params} document={latest} />
    {:else if param('tab') === 'deliveries'}
      <Deliveries {...params} changedAt={last_modified} />
    {:else}
      {#if changes > 1}<Timeline {first} {changes} {asOf} at={change?.observed_at} />{/if}
      {#if asOf && asOf < first}
        <Notice tone="off">Change {amount(asOf)} is no longer retained.</Notice>
      {:else if lookup && !change}
        <Loaded source={lookup}><Skeleton /></Loaded>
      {:else}
        <Loaded {source}>
          {#snippet children(document)}
            {#if param('tab') === 'json'}
              <Code label="Content" text={prettyJson(document.content)} />
            {:else}
              <Content {document} />
            {/if}
          {/snippet}
        </Loaded>
      {/if}
    {/if}
  {/snippet}
</Loaded>
