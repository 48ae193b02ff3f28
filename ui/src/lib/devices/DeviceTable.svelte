<!-- @component A formation's devices, each with its state and its path to the gateway. -->
<script lang="ts">
  import { param } from '$lib/address';
  import { read } from '$lib/api/cache';
  import { listQuery } from '$lib/api/listing';
  import type { InFormation } from '$lib/api/routes';
  import Name from '$lib/components/Name.svelte';
  import State from '$lib/components/State.svelte';
  import Table from '$lib/components/Table.svelte';
  import Time from '$lib/components/Time.svelte';
  import {
    type Device,
    STATES,
    deviceName,
    devicePage,
    isMuted,
    mute,
    presenceReason,
    presenceState,
    readVia,
    unmute,
  } from '$lib/devices/presence';
  import ActButton from '$lib/forms/ActButton.svelte';
  import { inWords } from '$lib/text/names';
  import { TIME_UNITS, amount, exactQuantity } from '$lib/text/units';

  interface Props {
    formation: InFormation;
    /** Leaves out the search, and what is expected of each device. */
    brief?: boolean;
  }
  let { formation, brief = false }: Props = $props();
  const query = $derived(brief ? { limit: 15 } : { ...listQuery(), limit: 25 });
  const source = $derived(
    read('/orgs/{org_id}/formations/{app_id}/devices', formation, {
      ...query,
      sort: param('sort') || 'node_id',
    }),
  );
  const sorts = { Device: 'node_id', State: 'state', 'Last contact': 'last_contact' };
  const shows: [string, string][] = [
    ...STATES.map((state): [string, string] => [`state:${state}`, inWords(state)]),
    ['muted:true', 'muted'],
  ];

  function relayOf(device: Device) {
    const via = readVia(formation, device);
    if (!via) return undefined;
    const among = (devices?: Device[]) => devices?.find(({ endpoint_id }) => endpoint_id === via);
    return (
      among(source.data) ??
      among(read('/orgs/{org_id}/formations/{app_id}/devices', formation).data) ?? { endpoint_id: via }
    );
  }
</script>

<Table
  label="Devices"
  listing={brief ? undefined : { noun: 'device', sorts, shows }}
  {sorts}
  {source}
  key={({ endpoint_id }) => endpoint_id}
  columns={[
    'Device',
    'State',
    'Last contact',
    'Relay',
    'Round trip',
    'Outstanding',
    ...(brief ? [] : ['Interval', '']),
  ]}
  numeric={['Round trip', 'Outstanding', 'Interval']}
  empty="No devices yet. A device is listed once it has connected, or has a certificate or a heartbeat."
>
  {#snippet cells(device)}
    {const relay = $derived(relayOf(device))}
    {const isConnected = $derived(device.state === 'connected')}
    <td><a href={devicePage(formation, device.endpoint_id)}><Name text={deviceName(device)} /></a></td>
    <td>
      <State {...presenceState(device)} />
      {#if presenceReason(device)}<small title={device.explanation}>{presenceReason(device)}</small>{/if}
      {#if isMuted(device)}
        <small>
          {device.state === 'silent' ? '' : 'muted'} until <Time at={device.muted_until} only="clock" />
        </small>
      {/if}
    </td>
    <td>
      {#if isConnected}now{:else}<Time at={device.last_contact} only="age" />{/if}
    </td>
    <td>
      {#if relay}<a href={devicePage(formation, relay.endpoint_id)}><Name text={deviceName(relay)} /></a>{/if}
    </td>
    <td>
      {isConnected && typeof device.round_trip_ms === 'number' ? `${amount(device.round_trip_ms)} ms` : ''}
    </td>
    <td>{device.outstanding ? amount(device.outstanding) : ''}</td>
    {#if !brief}
      <td>
        {exactQuantity(device.interval_ms, TIME_UNITS) || '–'}
        {#if device.has_own_interval}<small>(own)</small>{/if}
      </td>
      <td><ActButton act={(isMuted(device) ? unmute : mute)(formation, device)} inRow /></td>
    {/if}
  {/snippet}
</Table>
