<!-- @component What a device's documents report about it, with links to the map and exports of its track. -->
<script lang="ts">
  import type { InFormation } from '#lib/api/routes.ts';
  import Name from '#lib/components/Name.svelte';
  import Time from '#lib/components/Time.svelte';
  import { type DeviceUnit, coordinates, latestValues, unitOnMap } from '#lib/devices/units.ts';
  import ClockFault from '#lib/documents/ClockFault.svelte';
  import VersionExports from '#lib/documents/VersionExports.svelte';
  import { documentPage } from '#lib/documents/address.ts';

  let { formation, unit }: { formation: InFormation; unit: DeviceUnit } = $props();
  const values = $derived(latestValues(unit));
</script>

<section aria-label="Latest report">
  <div class="row">
    <h2 class="grow">Latest report</h2>
    {#if unit.position}
      <a class="button" href={unitOnMap(formation, unit.doc_id)}>Show on map</a>
      <VersionExports document={{ ...formation, document_id: unit.doc_id }} label="Track as" hasPositions />
    {/if}
  </div>
  <div class="panel columns">
    <dl>
      <dt>Callsign</dt>
      <dd><Name text={unit.callsign ?? 'none'} /></dd>
      <dt>Position</dt>
      <dd>{unit.position ? coordinates(unit.position, 5) : 'unknown'}</dd>
      <dt>Reported</dt>
      <dd><Time at={unit.last_modified} /> <ClockFault time={unit.device_time} /></dd>
      {#if unit.device_time && !unit.device_time.fallback}
        <dt>Device time</dt>
        <dd><Time at={unit.device_time.unix_ms} /></dd>
      {/if}
      <dt>{unit.documents.length > 1 ? 'Documents' : 'Document'}</dt>
      <dd>
        {#each unit.documents as key (key)}
          <div><a href={documentPage(formation, key)}><Name text={key} /></a></div>
        {/each}
      </dd>
    </dl>
    {#if values.length}
      <dl>
        {#each values as [path, text] (path)}
          <dt><Name text={path} /></dt>
          <dd><Name {text} /></dd>
        {/each}
      </dl>
    {/if}
  </div>
</section>

<style>
  dt {
    overflow-wrap: anywhere;
  }
</style>
