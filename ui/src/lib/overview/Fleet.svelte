<!-- @component The devices of the current formation. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import type { InFormation } from '#lib/api/routes.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import DeviceTable from '#lib/devices/DeviceTable.svelte';
  import { presenceSummary } from '#lib/devices/presence.ts';
  import { formationName, formationPage } from '#lib/formations/acts.ts';

  let { formation }: { formation: InFormation } = $props();
  const source = $derived(read('/orgs/{org_id}/formations/{app_id}/presence', formation));
</script>

{#if !source.problem?.needsUpgrade}
  <section aria-label="Devices">
    <div class="row">
      <h2>Devices in {formationName(formation)}</h2>
      <p class="grow quiet">{source.data && presenceSummary(source.data)}</p>
      <a class="button wide-only" href="{formationPage(formation)}/connect">Connect a device</a>
    </div>
    <Loaded {source}><DeviceTable {formation} brief /></Loaded>
  </section>
{/if}
