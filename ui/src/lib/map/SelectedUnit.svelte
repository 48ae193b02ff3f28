<!-- @component The selected unit's position and values, as of the time `at` if there is one. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { setParams } from '#lib/address.ts';
  import { type InFormation, type Schemas, urlOf } from '#lib/api/routes.ts';
  import Name from '#lib/components/Name.svelte';
  import DeviceLink from '#lib/devices/DeviceLink.svelte';
  import ClockFault from '#lib/documents/ClockFault.svelte';
  import { documentPage } from '#lib/documents/address.ts';
  import { clockParam } from '#lib/documents/clock.ts';
  import { cellText } from '#lib/documents/columns.ts';
  import { pairFields } from '#lib/documents/pairs.ts';
  import { Poll } from '#lib/map/poll.svelte.ts';
  import type { Unit } from '#lib/map/units.ts';
  import { withMarks } from '#lib/text/names.ts';
  import { clockTime } from '#lib/text/time.ts';
  import { counted } from '#lib/text/units.ts';

  /** Maximum number of values shown. The document's page has the rest. */
  const VALUES_MAX = 50;

  interface Props {
    formation: InFormation;
    document_id: string;
    /** Absent if the document isn't on the map. */
    unit?: Unit;
    at?: number;
    /** A sentence about the trail. */
    children: Snippet;
  }
  let { formation, document_id, unit, at, children }: Props = $props();

  const url = $derived(
    urlOf(
      '/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions',
      { ...formation, document_id },
      // At the present, the latest version is the last to have arrived, whatever its device's clock says.
      { until: at, limit: 1, clock: at ? clockParam() : 'gateway' },
    ),
  );
  const latest = new Poll<Schemas['ObservedVersion'][]>(1);
  const isOnMap = $derived(!!unit);
  $effect(() => {
    // Reading a document that doesn't exist yet fails, and starts again when it is on the map.
    void isOnMap;
    return latest.follow(url, !at);
  });
  const content = $derived(latest.result?.url === url ? latest.result.pages[0][0]?.content : undefined);
  const fields = $derived(content ? pairFields(content, undefined) : []);
  const address = $derived(documentPage(formation, document_id));

  const shown = (json = '') => withMarks(cellText(json.startsWith('"') ? JSON.parse(json) : json));
</script>

<section class="panel" aria-label="Selected document">
  <div class="row">
    <h2 class="grow"><Name text={unit?.label ?? document_id} /></h2>
    <button onclick={() => setParams({ unit: '' })}>Deselect</button>
  </div>
  <div class="row links">
    <a href={address}>Open document</a>
    <a href={urlOf(address, {}, { tab: 'versions', at, clock: clockParam() })}>List versions</a>
    {#if isOnMap}<DeviceLink
        org={formation.org_id}
        formation={formation.app_id}
        collection=""
        id={document_id}
      />{/if}
  </div>
  {#if latest.problem}<p class="quiet">Failed to update the values: {latest.problem.message}</p>{/if}
  {#if fields.length}
    <dl>
      {#each fields.slice(0, VALUES_MAX) as { path, left } (JSON.stringify(path))}
        <dt>{withMarks(cellText(path.join('.')))}</dt>
        <dd>{shown(left)}</dd>
      {/each}
    </dl>
  {/if}
  <p class="quiet">
    {#if fields.length > VALUES_MAX}The document has {counted(fields.length - VALUES_MAX, 'more value')}.{/if}
    {#if unit}
      {unit.position.latitude.toFixed(5)}, {unit.position.longitude.toFixed(5)} at {clockTime(unit.time)}.
      <ClockFault time={unit.deviceTime} />
    {:else}
      Not on the map{at ? ' at this time' : ''}.
    {/if}
    {@render children()}
  </p>
</section>

<style>
  section {
    gap: 8px;
    overflow-y: auto;
  }
  .links {
    gap: 8px 16px;
  }
  dl {
    grid-template-columns: fit-content(55%) minmax(0, 1fr);
    gap: 2px 16px;
    overflow-wrap: anywhere;
    font-variant-numeric: tabular-nums;
  }
</style>
