<script lang="ts">
  import { read } from '$lib/api/cache';
  import { listQuery } from '$lib/api/listing';
  import Loaded from '$lib/components/Loaded.svelte';
  import Name from '$lib/components/Name.svelte';
  import Notice from '$lib/components/Notice.svelte';
  import Part from '$lib/components/Part.svelte';
  import State from '$lib/components/State.svelte';
  import Table from '$lib/components/Table.svelte';
  import Time from '$lib/components/Time.svelte';
  import Paths from '$lib/devices/Paths.svelte';
  import {
    deviceName,
    devicePage,
    expectFormation,
    isMuted,
    mute,
    presenceState,
    unmute,
  } from '$lib/devices/presence';
  import ActButton from '$lib/forms/ActButton.svelte';
  import { inWords } from '$lib/text/names';
  import { TIME_UNITS, amount, exactQuantity } from '$lib/text/units';

  const STATES = ['connected', 'disconnected', 'silent', 'retired', 'never_seen'] as const;

  let { params } = $props();
</script>

<Loaded source={read('/orgs/{org_id}/formations/{app_id}/presence', params)}>
  {#snippet children(presence)}
    {const counts = $derived([...STATES, 'muted' as const].filter((state) => presence[state]))}
    {#if presence.lost_since}
      <Notice tone="warn">
        No device has been connected since <Time at={presence.lost_since} />. If that is normal, set a contact
        interval, mute the formation, or retire its devices.
      </Notice>
    {/if}
    <Part
      title="Expected contact"
      offers={[expectFormation(params, presence), isMuted(presence) ? unmute(params) : mute(params)]}
    >
      <div class="panel columns">
        <dl>
          <dt>Contact interval</dt>
          <dd>{exactQuantity(presence.interval_ms, TIME_UNITS) || 'none'}</dd>
          <dt>Heartbeat collection</dt>
          <dd><Name text={presence.heartbeat_collection ?? 'none'} /></dd>
        </dl>
        <dl>
          <dt>Devices</dt>
          <dd>
            {counts.map((state) => `${amount(presence[state])} ${inWords(state)}`).join(', ') || 'none'}
          </dd>
          <dt>Muted until</dt>
          <dd><Time at={presence.muted_until} absent="not muted" /></dd>
        </dl>
      </div>
    </Part>
    <Part title="Devices">
      <Table
        label="Devices"
        listing={{
          noun: 'device',
          sorts: { Device: 'node_id', State: 'state', 'Last contact': 'last_contact' },
          shows: [
            ...STATES.map((state): [string, string] => [`state:${state}`, inWords(state)]),
            ['muted:true', 'muted'],
          ],
        }}
        source={read('/orgs/{org_id}/formations/{app_id}/devices', params, { ...listQuery(), limit: 25 })}
        key={({ endpoint_id }) => endpoint_id}
        columns={['Device', 'State', 'Last contact', 'Interval', 'Muted until', 'Outstanding', '']}
        numeric={['Outstanding']}
        empty="No devices yet. A device is listed once it has connected or has a certificate."
      >
        {#snippet cells(device)}
          <td><a href={devicePage(params, device.endpoint_id)}><Name text={deviceName(device)} /></a></td>
          <td><State {...presenceState(device)} /></td>
          <td>
            {#if device.state === 'connected'}now{:else}<Time at={device.last_contact} only="age" />{/if}
          </td>
          <td>
            {exactQuantity(device.interval_ms, TIME_UNITS) || '–'}
            {#if device.has_own_interval}<small>(own)</small>{/if}
          </td>
          <td><Time at={device.muted_until} only="clock" absent="–" /></td>
          <td>{amount(device.outstanding ?? 0)}</td>
          <td><ActButton act={(isMuted(device) ? unmute : mute)(params, device)} inRow /></td>
        {/snippet}
      </Table>
    </Part>
    <Paths org_id={params.org_id} app_id={params.app_id} />
  {/snippet}
</Loaded>
