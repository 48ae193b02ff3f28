<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import Time from '#lib/components/Time.svelte';
  import DeviceTable from '#lib/devices/DeviceTable.svelte';
  import Paths from '#lib/devices/Paths.svelte';
  import Selectors from '#lib/devices/Selectors.svelte';
  import { addDevice, expectSelected } from '#lib/devices/labels.ts';
  import { expectFormation, isMuted, mute, presenceSummary, unmute } from '#lib/devices/presence.ts';
  import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

  let { params } = $props();
</script>

<Loaded source={read('/orgs/{org_id}/formations/{app_id}/presence', params)}>
  {#snippet children(presence)}
    {#if presence.lost_since}
      <Notice tone="warn">
        No device has been connected since <Time at={presence.lost_since} />. If that is normal, set a contact
        interval, mute the formation, or retire its devices.
      </Notice>
    {/if}
    <Part title="Devices" about={presenceSummary(presence)} offers={[addDevice(params)]}>
      <DeviceTable formation={params} />
    </Part>
    <Paths org_id={params.org_id} app_id={params.app_id} />
    <Part
      title="Expected contact"
      offers={[
        expectFormation(params, presence),
        expectSelected(params),
        isMuted(presence) ? unmute(params) : mute(params),
      ]}
    >
      <div class="panel columns">
        <dl>
          <dt>Contact interval</dt>
          <dd>{exactQuantity(presence.interval_ms, TIME_UNITS) || 'none'}</dd>
          <dt>Heartbeat collection</dt>
          <dd><Name text={presence.heartbeat_collection ?? 'none'} /></dd>
        </dl>
        <dl>
          <dt>Muted until</dt>
          <dd><Time at={presence.muted_until} absent="not muted" /></dd>
        </dl>
      </div>
      {#if presence.selectors?.length}<Selectors formation={params} selectors={presence.selectors} />{/if}
    </Part>
  {/snippet}
</Loaded>
