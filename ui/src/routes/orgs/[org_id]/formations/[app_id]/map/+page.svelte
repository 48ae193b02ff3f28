<script lang="ts">
  import { pickParams } from '$lib/address';
  import { read } from '$lib/api/cache';
  import Failure from '$lib/components/Failure.svelte';
  import Filter from '$lib/components/Filter.svelte';
  import Loaded from '$lib/components/Loaded.svelte';
  import Name from '$lib/components/Name.svelte';
  import Notice from '$lib/components/Notice.svelte';
  import Table from '$lib/components/Table.svelte';
  import Time from '$lib/components/Time.svelte';
  import { documentPage } from '$lib/documents/address';
  import MapView from '$lib/map/MapView.svelte';
  import { Positions } from '$lib/map/positions.svelte';
  import { amount, counted } from '$lib/text/units';

  /** Maximum number of documents that are read. The most recently changed ones are chosen. */
  const DOCUMENTS_MAX = 500;

  let { params } = $props();
  const collections = $derived(
    read('/orgs/{org_id}/formations/{app_id}/collections', params)
      .data?.collections.map(({ collection }) => collection)
      .filter(Boolean) ?? [],
  );
  const source = $derived(
    read('/orgs/{org_id}/formations/{app_id}/documents', params, {
      ...pickParams('collection', 'prefix'),
      order: 'newest',
      limit: DOCUMENTS_MAX,
    }),
  );
  const listed = $derived(source.data?.filter(({ deleted }) => !deleted) ?? []);
  const org_id = $derived(params.org_id);
  const app_id = $derived(params.app_id);
  const positions = $derived(new Positions({ org_id, app_id }));
  $effect(() => positions.follow(() => listed));

  const unread = $derived(listed.filter(({ doc_id }) => !positions.readings.has(doc_id)).length);
  const markers = $derived(
    listed
      .flatMap(({ doc_id: name }) => {
        const { coordinates, changedAt } = positions.readings.get(name) ?? {};
        return coordinates ? [{ name, coordinates, changedAt, href: documentPage(params, name) }] : [];
      })
      .sort((a, b) => a.name.localeCompare(b.name)),
  );
</script>

<div class="row filters">
  <Filter name="prefix" label="Key prefix" />
  <Filter name="collection" label="Collection" choices={[['', 'all'], ...collections]} />
  <span class="grow wide-only"></span>
  {#if source.data}
    <p class="quiet">
      {amount(markers.length)} of {counted(listed.length, 'document')} on the map{unread
        ? `, ${amount(unread)} still to read`
        : ''}
    </p>
  {/if}
</div>
{#if source.hasMore}
  <Notice tone="off">
    Only the {amount(DOCUMENTS_MAX)} most recently changed documents are read. Filter by collection or key to see
    others.
  </Notice>
{/if}
{#if positions.problem}<Failure problem={positions.problem} />{/if}
<Loaded {source}>
  <MapView {markers} />
  {#if markers.length || !unread}
    <Table
      label="Positions"
      rows={markers}
      key={({ name }) => name}
      filters={['collection', 'prefix']}
      columns={['Document', 'Latitude', 'Longitude', 'Changed']}
      numeric={['Latitude', 'Longitude', 'Changed']}
      empty="No document has coordinates. The map looks for fields such as lat and lon or latitude and longitude, and for GeoJSON points."
    >
      {#snippet cells({ name, href, coordinates, changedAt })}
        <td><a {href}><Name text={name} /></a></td>
        <td>{coordinates.latitude.toFixed(5)}</td>
        <td>{coordinates.longitude.toFixed(5)}</td>
        <td class="quiet"><Time at={changedAt} only="age" /></td>
      {/snippet}
    </Table>
  {/if}
</Loaded>
